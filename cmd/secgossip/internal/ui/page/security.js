// This module shows who can get in, and how the cluster protects itself. It asks the agent only while it is shown.

import {second} from './format.js';
import {keyCard} from './key.js';
import {card, firstOf, heading, note, panel, table} from './parts.js';
import {read} from './state.js';

const pause = 15 * second;

const tableCard = ({title, columns, rows, note: text}, number) =>
  card(
    'labeled security-' + number,
    title,
    null,
    panel(rows ?? [], text, 'None.', all =>
      firstOf('rows' + number, all, 10, shown =>
        table(
          columns,
          shown.map((cells, i) => [i, ...cells.map(cell => cell || '–')]),
        ),
      ),
    ),
  );

export function securityView(view) {
  // A rotation or an eviction changes the key. The tables from before that key would contradict it.
  const isCurrent = answer => answer.trigger === view.key.epoch;
  const answer = read('security', view.key.epoch, answer => (isCurrent(answer) ? pause : 0));
  const tables = isCurrent(answer) && !answer.error && answer.items;
  const content = tables ? tables.map(tableCard) : note(answer.error || 'asking the agent …');
  return [heading('Security'), keyCard(view), content];
}
