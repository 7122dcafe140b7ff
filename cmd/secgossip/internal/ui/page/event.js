// This module shows one event: the verdicts of `secgossip handlers outcome`, its runs, and their output.

import {h} from './dom.js';
import {formatClock} from './format.js';
import {runTable} from './jobs.js';
import {
  age,
  badge,
  card,
  empty,
  firstOf,
  heading,
  hostLink,
  isOpen,
  labelOf,
  lookOf,
  note,
  release,
  sentence,
  table,
} from './parts.js';
import {runList} from './runs.js';
import {activePause, doubtOf, getOption, read} from './state.js';

const stepNote =
  'this event selects hosts by name. If it is a step of a rollout, other steps may have failed or not run';

// hostTable shows the verdicts. laterHosts holds the hosts that have joined after the event.
const hostTable = (hosts, laterHosts) =>
  table(
    ['Host', 'Result'],
    hosts.map(({node, state, detail}) => [
      node,
      hostLink(node),
      h(
        'span.state',
        badge(state),
        h('span.soft', state === 'unknown' && laterHosts.has(node) ? 'the host joined after this event' : detail),
      ),
    ]),
  );

const statesWithoutRun = ['queued', 'not run', 'not received', 'no handler'];

// outputOf shows the output of a job on a host, or the reason why no job has run there.
function outputOf(view, event, node, parameters) {
  const runs = (event.runs ?? []).filter(run => run.node === node);
  const chosen = runs.find(run => run.job === getOption('job')) ?? runs.find(run => run.result !== 'done') ?? runs[0];
  const state = chosen?.result ?? event.hosts?.find(host => host.node === node)?.state;
  const job = getOption('job') || chosen?.job;
  return statesWithoutRun.includes(state)
    ? empty(`There is no output, because ${job || 'the job'} has not run on ${node} (${chosen?.text ?? state}).`)
    : runList(view, node, parameters, job);
}

export function eventView(view, id) {
  const change = view.changes.find(c => c.id === id);
  const answer = read(
    view,
    'event',
    {id, name: change?.name ?? getOption('name')},
    event =>
      (event.hosts?.some(host => isOpen(host.state)) || event.runs?.some(run => isOpen(run.result))) && activePause,
  );
  const event = answer.data ?? {},
    {hosts, runs} = event;
  const name = event.name || change?.name,
    text = change?.text || runs?.[0]?.argument;
  const mostUrgent = hosts?.find(host => runs?.some(run => run.node === host.node)) ?? runs?.[0];
  const node = getOption('output') || mostUrgent?.node;
  const laterJoins = view.changes.slice(0, Math.max(0, view.changes.indexOf(change))).filter(c => c.first_join);
  const doubt = doubtOf(view, answer);
  return [
    heading(
      [name || id, ' ', text && release(text)],
      event.state && badge(lookOf(event), labelOf(event.state)),
      change && h('p.soft', `By ${change.client}, `, age(change.time), ` at ${formatClock(change.time)}`),
    ),
    Boolean(doubt) && h('section.card', note(doubt)),
    !doubt && !hosts && !runs?.length && h('section.card', empty('No host has a record of this event.')),
    Boolean(node && answer.data) &&
      card('output', ['Output on ', hostLink(node)], null, outputOf(view, event, node, {id, name: name ?? ''})),
    hosts &&
      card(
        'hosts',
        'Hosts',
        h('span.soft', sentence(event.result)),
        firstOf('hosts', hosts, 10, some => hostTable(some, new Set(laterJoins.map(c => c.name)))),
        event.may_be_step && note(stepNote),
      ),
    runs?.length > 0 && card('labeled job-runs', 'Runs', null, runTable(runs)),
  ];
}
