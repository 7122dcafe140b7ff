// This module shows who can get in, and how the cluster protects itself. It asks the agent only while it is shown.

import {keyCard} from './key.js';
import {heading, note, tableCard} from './parts.js';
import {doubtOf, read} from './state.js';

export function securityView(view) {
  const answer = read(view, 'security');
  return [
    heading('Security'),
    keyCard(view),
    note(doubtOf(view, answer)),
    answer.data?.map((list, i) => tableCard('security-' + i, list)),
  ];
}
