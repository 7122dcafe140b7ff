// This module shows the recent past: rollouts, events, and hosts that were absent.

import {h} from './dom.js';
import {formatClock, formatPeriod, titleOf} from './format.js';
import {
  advice,
  age,
  badge,
  card,
  clockTime,
  firstOf,
  heading,
  hostLink,
  icon,
  labelOf,
  note,
  panel,
  release,
  search,
  searchBox,
  sentence,
  table,
  valueLink,
} from './parts.js';
import {runList} from './runs.js';
import {addressOf, call, getOption, redraw, setOption, silence} from './state.js';
import {timelineCard} from './timeline.js';

// describeResult returns the result of a change, or the reason why it is unknown.
export const describeResult = change =>
  [
    change.result || sentence(change.note),
    change.ending && sentence(`${change.ending} after ${formatPeriod(change.time, change.end)}`),
  ]
    .filter(Boolean)
    .join(' ');

function changeRow(change) {
  const href = change.kind === 'host' ? addressOf('hosts', change.name) : addressOf('changes', change.id);
  const hasText = change.kind !== 'host' && change.text;
  const title = hasText ? [change.name, ' ', release(change.text)] : titleOf(change);
  return h(
    'li',
    {key: change.id},
    icon(change.state),
    h(
      'p.what',
      h(change.kind === 'other' ? 'span' : 'a', {href: change.kind !== 'other' && href}, title),
      change.client && h('span.soft', `by ${change.client}`),
      change.state === 'repaired' && change.kind !== 'host' && badge('repaired'),
    ),
    h('p.when', age(change.time)),
    h('p.result', describeResult(change)),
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
  const found = search(view.changes, c =>
    [titleOf(c), c.client, labelOf(c.state), c.state === 'repaired' && 'failed', ...(c.runs ?? []).map(run => run.node)]
      .filter(Boolean)
      .join(' '),
  );
  return [
    heading('Changes', searchBox('Search changes', 'Name, value, client, host or result')),
    view.can_fire && fireForm(),
    h('section.card', historyPanel(view, found, 50, getOption('q') ? 'No change matches.' : undefined)),
    h(
      'p.soft',
      'The agent keeps 24 hours of events and host outages. Each host keeps its last 20 runs for a value.',
    ),
  ];
}

function describeRun(run) {
  const repair =
    run.repaired_at &&
    `repaired at ${formatClock(run.repaired_at)}${run.repaired_by ? ' with ' + run.repaired_by : ''}`;
  return h(
    'span.state',
    badge(run.state),
    h('span.soft', [run.reason, run.count > 1 && `${run.count} times`, repair].filter(Boolean).join(', ')),
  );
}

export function changeView(view, id) {
  const change = view.changes.find(c => c.id === id || c.runs?.some(run => run.id === id));
  if (!change) return null;
  const runs = change.runs ?? [];
  const chosen = runs.find(run => run.node === getOption('output')) ?? runs[0];
  const value = view.values.find(v => v.failed_change === change.id);
  const outputButton = run =>
    h(
      'button.link',
      {
        'aria-pressed': String(run.node === chosen.node),
        'aria-label': 'Output on ' + run.node,
        on: {click: () => setOption('output', run.node)},
      },
      'Output',
    );
  return [
    heading(
      [change.kind === 'value' ? valueLink(change.name) : change.name, ' ', change.text && release(change.text)],
      change.state && badge(change.state),
      h('p.soft', change.client && `By ${change.client}, `, age(change.time), ` at ${formatClock(change.time)}`),
    ),
    value && h('section.card.rollback', h('p', advice(value))),
    chosen
      ? [
          card('output', ['Output on ', hostLink(chosen.node)], null, runList(view, chosen.node, chosen.id)),
          card(
            'hosts',
            'Hosts',
            h('span.soft', describeResult(change)),
            firstOf('hosts', runs, 20, some =>
              table(
                ['Host', 'Result', 'Start', 'Took', ''],
                some.map(run => [
                  run.node + run.begin,
                  hostLink(run.node),
                  describeRun(run),
                  run.no_job ? '–' : clockTime(run.begin),
                  run.end ? formatPeriod(run.begin, run.end) : '–',
                  outputButton(run),
                ]),
              ),
            ),
          ),
          change.kind === 'value' && timelineCard(view, {name: change.name, isAboutValue: true, change}),
        ]
      : h('section.card', note(change.note) || h('p.empty', change.result)),
  ];
}
