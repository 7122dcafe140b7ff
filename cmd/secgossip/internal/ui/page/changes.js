// This module shows the recent past: rollouts, events, and hosts that were absent.

import {h} from './dom.js';
import {compareText, formatClock, formatPeriod, listNames, plural, titleOf} from './format.js';
import {
  age,
  badge,
  card,
  clockTime,
  empty,
  firstOf,
  heading,
  hostLink,
  icon,
  labelOf,
  note,
  release,
  search,
  searchBox,
  table,
  valueLink,
} from './parts.js';
import {runList} from './runs.js';
import {addressOf, call, getOption, redraw, setOption} from './state.js';
import {timelineCard} from './timeline.js';

const urgency = ['failed', 'not run', 'running', 'repaired', 'done', 'gone'];

export const nodesOf = (change, state) =>
  [...new Set((change.runs ?? []).filter(run => run.state === state).map(run => run.node))].sort(compareText);

// sharedReason returns the reason of the runs in a state, in parentheses, if they all have the same reason.
function sharedReason(change, state) {
  const reasons = [...new Set(change.runs.filter(run => run.state === state).map(run => run.reason))];
  return reasons.length === 1 && reasons[0] ? ` (${reasons[0]})` : '';
}

// describeResult returns the result of a change in words, with problems first.
function describeResult(change) {
  if (change.kind === 'host') {
    return change.end
      ? `Back after ${formatPeriod(change.time, change.end)}`
      : change.state === 'failed'
        ? 'Still down'
        : '';
  }
  if (!change.runs) return change.kind === 'event' ? 'No runs reported.' : '';
  const [failed, notRun, running, repaired, done, gone] = urgency.map(state => nodesOf(change, state));
  const delay = change.end ? ' after ' + formatPeriod(change.time, change.end) : '';
  const doneHosts = done.length > 2 || change.partial ? plural(done.length, 'host') : listNames(done);
  return [
    failed.length && `Failed on ${listNames(failed)}${sharedReason(change, 'failed')}.`,
    notRun.length && `Not run on ${listNames(notRun)}${sharedReason(change, 'not run')}.`,
    repaired.length && `Failed on ${listNames(repaired)}, repaired${delay}.`,
    running.length && `In progress on ${listNames(running)}.`,
    gone.length && `Not completed on ${listNames(gone)} (no longer in the cluster).`,
    done.length && `Done on ${change.partial ? 'at least ' : ''}${doneHosts}.`,
  ]
    .filter(Boolean)
    .join(' ');
}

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

export const changeList = changes =>
  changes.length ? h('ol.changes', changes.map(changeRow)) : empty('No changes recorded.');

let fireResult = {};

async function fire(event) {
  event.preventDefault();
  if (fireResult.isPending) return;
  const body = JSON.stringify(Object.fromEntries(new FormData(event.target)));
  fireResult = {isPending: true, result: 'Sending …'};
  redraw();
  fireResult = await call('do/event', {method: 'POST', body}).catch(error => ({error: error.message}));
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
    h('section.card', firstOf('changes', found, 50, changeList), note(view.changes_note)),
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
  if (!change) return view.has_values || view.values_note ? null : empty('Asking the hosts …');
  const runs = (change.runs ?? []).toSorted((a, b) => urgency.indexOf(a.state) - urgency.indexOf(b.state));
  const chosen = runs.find(run => run.node === getOption('output')) ?? runs[0];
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
                  clockTime(run.begin),
                  run.end ? formatPeriod(run.begin, run.end) : '–',
                  outputButton(run),
                ]),
              ),
            ),
          ),
          change.kind === 'value' && timelineCard(view, {name: change.name, isAboutValue: true, change}),
        ]
      : h('section.card', empty('No host has reported a run for this change.')),
  ];
}
