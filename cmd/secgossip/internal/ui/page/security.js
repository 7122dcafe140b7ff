// This module shows who can get in, and how the cluster protects itself. It asks the agent only while it is shown.

import {second} from './format.js';
import {keyCard} from './key.js';
import {heading, note, tableCard} from './parts.js';
import {doubtOf, read} from './state.js';

// findPause lengthens the pause for long tables, so that they cause about one kB of traffic per second.
const findPause = tables => Math.max(5 * second, JSON.stringify(tables).length);

export function securityView(view) {
  const access = read(view, 'security', {part: 'access'}, findPause),
    sandbox = read(view, 'security', {part: 'sandbox'});
  return [
    heading('Security'),
    keyCard(view),
    note(doubtOf(view, access) || doubtOf(view, sandbox)),
    [...(access.data ?? []), ...(sandbox.data ?? [])].map((list, i) => tableCard('security-' + i, list)),
  ];
}
