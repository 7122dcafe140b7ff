// This module shows the first screen: the health, the hosts, the gossip key, the latest events and any releases.

import {changeList} from './changes.js';
import {h} from './dom.js';
import {compareText, day} from './format.js';
import {adviceCard, healthCard} from './health.js';
import {hostTitle, roundTrip} from './hosts.js';
import {keyCard} from './key.js';
import {card, firstOf, hostStatus, isFinished, note, panel, table, withCode} from './parts.js';
import {addressOf} from './state.js';
import {timelineCard} from './timeline.js';
import {valueLine, valueSummary} from './values.js';

const maxHosts = 8,
  maxEvents = 6,
  maxValues = 4,
  minTimelineChanges = 3;

const seeAll = (tab, text) => h('a', {href: addressOf(tab)}, text);

function hostsCard(view) {
  const urgency = host => (!host.expected ? 2 : host.status === 'alive' && !host.flapping ? 1 : 0);
  const hosts = view.hosts.toSorted((a, b) => urgency(a) - urgency(b) || compareText(a.name, b.name));
  const rowOf = host => [host.name, hostTitle(host), hostStatus(host), roundTrip(view, host)];
  return card(
    'members',
    'Hosts',
    seeAll('hosts', 'All hosts'),
    note(view.hosts_note) ||
      firstOf('hosts', hosts, maxHosts, some => table(['Host', 'Status', 'Round trip'], some.map(rowOf))),
  );
}

function eventsCard(view) {
  const events = view.changes.filter(c => c.kind === 'event' || c.kind === 'value');
  return card(
    'recent',
    'Events',
    seeAll('changes', 'All changes'),
    panel(
      events.slice(0, maxEvents),
      view.changes_note,
      withCode(`No events in the last 24 hours. Fire one with ${view.commands.event}.`),
      changeList,
    ),
  );
}

function releaseCards(view) {
  const doubt = note(view.values_note);
  if (!view.values.length) return doubt && card('releases', 'Releases', null, doubt);
  const changesOf = name => view.changes.filter(c => c.kind === 'value' && c.name === name);
  // Values with work left come first, then the values that have changed last.
  const lastChange = value => Date.parse(changesOf(value.name)[0]?.time) || 0;
  const isSettled = value => value.hosts.every(isFinished);
  const values = view.values.toSorted((a, b) => isSettled(a) - isSettled(b) || lastChange(b) - lastChange(a));
  const showValue = (value, i) => (i > 0 && isSettled(value) ? valueLine(value) : valueSummary(view, value));
  // The timeline shows the last day, and at least the latest changes of the first value.
  const {name} = values[0];
  const latest = changesOf(name).slice(0, minTimelineChanges);
  const since = Math.min(Date.now() - day, ...latest.map(c => Date.parse(c.time)));
  return [
    card(
      'releases',
      'Releases',
      seeAll('values', values.length > maxValues ? `All ${values.length} values` : 'All values'),
      values.slice(0, maxValues).map(showValue),
      doubt,
    ),
    timelineCard(view, {name, since}),
  ];
}

export const overview = view => [
  healthCard(view),
  h('div.columns.even', h('div.stack', hostsCard(view), keyCard(view)), eventsCard(view)),
  releaseCards(view),
  adviceCard(view),
];
