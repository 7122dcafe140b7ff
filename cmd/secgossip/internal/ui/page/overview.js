// This module shows the first screen: the health, evictions, hosts, the gossip key, the latest events and values.

import {changeList} from './changes.js';
import {h} from './dom.js';
import {compareText} from './format.js';
import {adviceCard, healthCard} from './health.js';
import {hostTitle, roundTrip} from './hosts.js';
import {keyCard} from './key.js';
import {card, firstOf, hostStatus, note, panel, table} from './parts.js';
import {addressOf} from './state.js';
import {valueSummary} from './values.js';

const maxHosts = 8,
  maxEvents = 6,
  maxEvictions = 3,
  maxValues = 4;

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
  const events = view.changes.filter(c => c.kind === 'event');
  return card(
    'recent',
    'Events',
    seeAll('changes', 'All changes'),
    panel(events.slice(0, maxEvents), view.changes_note, 'No events in the last 24 hours.', changeList),
  );
}

function evictionsCard(view) {
  const evictions = view.changes.filter(c => c.state === 'evicted');
  return (
    evictions.length > 0 &&
    card('evictions', 'Evictions in the last 24 hours', null, firstOf('evictions', evictions, maxEvictions, changeList))
  );
}

const valuesCard = ({values, values_note: doubt}) =>
  Boolean(values.length || doubt) &&
  card(
    'releases',
    'Values',
    seeAll('values', values.length > maxValues ? `All ${values.length} values` : 'All values'),
    values.slice(0, maxValues).map(valueSummary),
    note(doubt),
  );

export const overview = view => [
  healthCard(view),
  evictionsCard(view),
  h('div.columns.even', h('div.stack', hostsCard(view), keyCard(view)), eventsCard(view)),
  valuesCard(view),
  adviceCard(view),
];
