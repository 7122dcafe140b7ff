// This module shows the facts that the agent has recorded: events, changes of hosts, evictions and new gossip keys.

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

let isFiring = false,
  fireError = '';

// An error stays until the user has left the form.
addEventListener('hashchange', event => {
  if (/#\/changes\/?(\?|$)/.test(event.oldURL)) fireError = '';
});

// fire sends the event of the form, and opens the view with its result.
async function fire(event) {
  event.preventDefault();
  if (isFiring) return;
  const form = event.target,
    name = form.elements.name.value;
  isFiring = true;
  fireError = '';
  redraw();
  try {
    const id = await call('fire', {method: 'POST', body: JSON.stringify({name, payload: form.elements.payload.value})});
    form.reset();
    if (form.isConnected) location.hash = addressOf('changes', id) + '?' + new URLSearchParams({name});
  } catch (error) {
    fireError = error.message + (error.message === silence ? '. The event may have been sent.' : '');
  }
  isFiring = false;
  redraw();
}

// After an error, the form keeps its values, although the event may have been sent.
function ignoreSecondClick(event) {
  if (event.detail > 1) event.preventDefault();
}

// The payload has a textarea, because an input would remove the line breaks of a pasted text.
const fireForm = () =>
  h(
    'details.card.fire',
    {open: Boolean(fireError)},
    h('summary', 'Fire an event'),
    h(
      'form',
      {on: {submit: fire}},
      h('label', 'Name', h('input', {name: 'name', required: true, autocomplete: 'off'})),
      h('label', 'Payload', h('textarea', {name: 'payload', rows: 1, spellcheck: 'false'})),
      h('button.button', {on: {click: ignoreSecondClick}}, 'Fire on all hosts'),
      h('output', {class: isFiring ? 'soft' : 'bad'}, isFiring ? 'Sending …' : fireError),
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
