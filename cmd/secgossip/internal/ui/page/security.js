// This module shows who can get in, and how the cluster protects itself. It asks the agent only while it is shown.

import {second} from './format.js';
import {keyCard} from './key.js';
import {heading, note, tableCard} from './parts.js';
import {read} from './state.js';

const pause = 15 * second;

export function securityView(view) {
  // A rotation or an eviction changes the key. The tables from before that key would contradict it.
  const isCurrent = answer => answer.trigger === view.key.epoch;
  const answer = read('security', view.key.epoch, answer => (isCurrent(answer) ? pause : 0));
  const tables = isCurrent(answer) && !answer.error && answer.items;
  const content = tables ? tables.map((list, i) => tableCard('security-' + i, list)) : note(answer.error || 'asking the agent …');
  return [heading('Security'), keyCard(view), content];
}
