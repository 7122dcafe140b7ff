// This module shows the keys and certificates of the cluster, the map of round trips, and the log.

import {h} from './dom.js';
import {count, formatRoundTrip} from './format.js';
import {expiry} from './hosts.js';
import {keyCard} from './key.js';
import {badge, card, firstOf, heading, isLive, note, panel, search, searchBox, table} from './parts.js';
import {getOption, setOption} from './state.js';

// The map appears only if hosts are further apart than this, in seconds. Within one region, it is useless.
const farApart = 0.02;

// groupHosts groups the hosts that would overlap on the map.
function groupHosts(hosts) {
  const span = axis => {
    const all = hosts.map(host => host.place[axis]),
      low = Math.min(...all),
      high = Math.max(...all);
    return {middle: (low + high) / 2, width: high - low};
  };
  const x = span('x'),
    y = span('y'),
    groups = [];
  if (!(x.width > farApart)) return groups;
  const scale = Math.min(480 / x.width, 130 / y.width); // one scale for both axes preserves distances
  for (const {name, place} of hosts) {
    const at = [270 + (place.x - x.middle) * scale, 80 + (place.y - y.middle) * scale];
    const near = groups.find(g => Math.abs(g.at[0] - at[0]) < 90 && Math.abs(g.at[1] - at[1]) < 12);
    if (near) near.more++;
    else groups.push({name, place, at, more: 0});
  }
  return groups;
}

const groupName = g => g.name + (g.more ? ` and ${count(g.more)} more` : '');

// estimateRoundTrip returns the round-trip time between two network coordinates.
const estimateRoundTrip = (a, b) => Math.hypot(...a.vector.map((x, i) => x - b.vector[i])) + a.height + b.height;

function mapCard(view) {
  const groups = groupHosts(view.hosts.filter(host => isLive(host) && host.place));
  const from = groups.find(g => g.name === getOption('from'));
  const drawGroup = g => {
    const click = () => setOption('from', g === from ? '' : g.name);
    const keydown = event => {
      if (event.key !== 'Enter' && event.key !== ' ') return;
      event.preventDefault();
      click();
    };
    return h(
      'g',
      {
        key: g.name,
        transform: `translate(${g.at.map(Math.round).join(' ')})`,
        role: 'button',
        tabindex: 0,
        'aria-label': groupName(g),
        'aria-pressed': String(g === from),
        on: {click, keydown},
      },
      h('circle', {r: 4 + Math.min(4, Math.log10(1 + g.more) * 2)}),
      h('text', {x: 11, y: 3}, groupName(g)),
    );
  };
  const distances =
    from &&
    groups
      .filter(g => g !== from)
      .map(g => [estimateRoundTrip(from.place, g.place), groupName(g)])
      .sort(([a], [b]) => a - b)
      .map(([time, name]) => `${name} ${formatRoundTrip(time)}`)
      .join(', ');
  return (
    groups.length > 0 &&
    card(
      'map',
      'Round trips',
      null,
      h(
        'div.scroll',
        h('svg', {viewBox: '0 0 600 160', role: 'group', 'aria-label': 'Map of round trips'}, groups.map(drawGroup)),
      ),
      h(
        'p.note',
        {role: 'status'},
        from
          ? `From ${groupName(from)}: ${distances}`
          : 'The closer two hosts are, the lower their latency. Select a host to see its round-trip times.',
      ),
    )
  );
}

const authorityRow = a => [
  a.class + a.name + a.until,
  a.name,
  a.class === 'root' ? 'root key' : 'keeper',
  a.evicted ? badge('evicted') : expiry(a),
];

export const clusterView = view => [
  heading('Cluster'),
  keyCard(view),
  card(
    'certificates',
    'Certificate authorities',
    null,
    note(view.hosts_note) || table(['Name', 'Role', 'Expires'], view.authorities.map(authorityRow)),
  ),
  mapCard(view),
];

export const logView = view => [
  heading(
    'Log',
    h('p.soft', `Warnings and refused calls logged on ${view.node || "the agent's host"}, newest first.`),
    searchBox('Search the log', 'Search'),
  ),
  h(
    'section.card',
    panel(view.log, view.log_note, 'No warnings since the agent started.', all =>
      firstOf(
        'lines',
        search(all, line => line),
        100,
        lines =>
          h(
            'ol.log',
            lines.map(line => h('li', {key: line}, line)),
          ),
      ),
    ),
  ),
];
