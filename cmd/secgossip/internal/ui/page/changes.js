// This module shows the facts that the agent has recorded: events, changes of hosts, and new gossip keys.

import {h} from './dom.js';
import {titleOf} from './format.js';
import {age, clockTime, firstOf, heading, icon, lookOf, panel, release, search, searchBox, sentence} from './parts.js';
import {addressOf, call, getOption, redraw, silence} from './state.js';

function changeRow(change) {
  const href = change.kind === 'host' ? addressOf('hosts', change.name) : addressOf('changes', change.id);
  const hasText = change.kind !== 'host' && change.text;
  const title = hasText ? [change.name, ' ', release(change.text)] : titleOf(change);
  return h(
    'li',
    {key: change.id},
    icon(lookOf(change)),
    h(
      'p.what',
      h(change.kind === 'other' ? 'span' : 'a', {href: change.kind !== 'other' && href}, title),
      change.client && h('span.soft', `by ${change.client}`),
    ),
    h('p.when', age(change.time)),
    h('p.result', sentence(change.result)),
    h('p.clock', clockTime(change.time)),
  );
}

export const changeList = changes => h('ol.changes', changes.map(changeRow));

// historyPanel shows the first changes of a list.
export const historyPanel = (view, changes, limit, emptyText = 'No changes recorded.') =>
  panel(changes, view.changes_note, emptyText, all => firstOf('changes', all, limit, changeList));

let fireResult = {};

async function fire(event) {
  event.preventDefault();
  if (fireResult.isPending) return;
  const body = JSON.stringify(Object.fromEntries(new FormData(event.target)));
  fireResult = {isPending: true, result: 'Sending …'};
  redraw();
  fireResult = await call('do/event', {method: 'POST', body}).catch(error => ({
    error: error.message + (error.message === silence ? '. The event may have been sent.' : ''),
  }));
  redraw();
}

const fireForm = () =>
  h(
    'details.card.fire',
    h('summary', 'Fire an event'),
    h(
      'form',
      {on: {submit: fire}},
      h('label', 'Name', h('input', {name: 'name', required: true, maxlength: 64, autocomplete: 'off'})),
      h('label', 'Payload', h('input', {name: 'payload', maxlength: 512, autocomplete: 'off'})),
      h('button.button', 'Fire on all hosts'),
      h('output', {class: fireResult.error ? 'bad' : 'good'}, fireResult.error ?? fireResult.result),
    ),
  );

export function changesView(view) {
  const found = search(view.changes, c => [titleOf(c), c.client, c.result].join(' '));
  return [
    heading('Changes', searchBox('Search changes', 'Name, payload, client, host or result')),
    view.can_fire && fireForm(),
    h('section.card', historyPanel(view, found, 50, getOption('q') ? 'No change matches.' : undefined)),
    h('p.soft', `These are the records of ${view.node || 'the agent'} for the last 24 hours.`),
  ];
}
