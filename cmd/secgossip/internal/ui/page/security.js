// This module shows who can get in, and how the cluster protects itself. It asks the agent only while it is shown.

import {h} from './dom.js';
import {second} from './format.js';
import {keyCard} from './key.js';
import {card, empty, firstOf, heading, note, table} from './parts.js';
import {call, redraw} from './state.js';

const pause = 15 * second;
let answer = {},
  nextCall = 0;

async function refresh() {
  nextCall = Infinity;
  answer = await call('security').then(
    tables => ({tables}),
    error => ({...answer, error: error.message}),
  );
  nextCall = performance.now() + pause;
  redraw();
}

const tableCard = ({title, columns, rows, note: text}, number) =>
  card(
    'labeled security-' + number,
    title,
    null,
    rows
      ? firstOf('rows' + number, rows, 10, shown =>
          table(
            columns,
            shown.map((cells, i) => [i, ...cells.map(cell => cell || '–')]),
          ),
        )
      : !text && empty('None.'),
    note(text),
  );

export function securityView(view) {
  if (performance.now() >= nextCall && !document.hidden) refresh();
  return [
    heading('Security'),
    keyCard(view),
    note(answer.error),
    answer.tables?.map(tableCard) ?? (!answer.error && empty('Asking the agent …')),
  ];
}
