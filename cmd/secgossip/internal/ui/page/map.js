// This module shows the map of round trips. Dots may cover each other, so each host also has a button below the map.

import {h} from './dom.js';
import {compareText, formatRoundTrip} from './format.js';
import {card, firstOf, isLive, search, searchBox} from './parts.js';
import {getOption, setOption} from './state.js';

// The map appears only if hosts are further apart than this, in seconds. Within one region, it is useless.
const farApart = 0.02;
const aspect = 3; // of the map, as in its style

// estimateRoundTrip returns the round-trip time between two network coordinates.
const estimateRoundTrip = (a, b) => Math.hypot(...a.vector.map((x, i) => x - b.vector[i])) + a.height + b.height;

function spanOf(hosts, axis) {
  const all = hosts.map(host => host.place[axis]);
  const [low, high] = [Math.min(...all), Math.max(...all)];
  return {middle: (low + high) / 2, width: high - low};
}

export function mapCard(view) {
  const hosts = view.hosts.filter(host => isLive(host) && host.place).sort((a, b) => compareText(a.name, b.name));
  const [x, y] = [spanOf(hosts, 'x'), spanOf(hosts, 'y')];
  if (!(x.width > farApart)) return null;
  const scale = 80 / Math.max(x.width, y.width * aspect); // one scale for both axes preserves distances
  const from = hosts.find(host => host.name === getOption('from')) ?? hosts.find(host => host.name === view.node);
  const timeOf = host => (from && host !== from ? estimateRoundTrip(from.place, host.place) : 0);
  const select = host => ({click: () => setOption('from', host.name)});
  const drawDot = host =>
    h(
      'span.dot',
      {
        key: host.name,
        title: host.name,
        class: host === from && 'selected',
        on: select(host),
        style: {
          left: 50 + (host.place.x - x.middle) * scale + '%',
          top: 50 + (host.place.y - y.middle) * scale * aspect + '%',
        },
      },
      host === from && h('span', host.name),
    );
  const drawButton = host =>
    h(
      'button.tag',
      {key: host.name, 'aria-pressed': String(host === from), on: select(host)},
      host.name,
      timeOf(host) > 0 && h('span.soft', ' ', formatRoundTrip(timeOf(host))),
    );
  const found = search(hosts, host => host.name);
  return card(
    'map',
    'Round trips',
    searchBox('Search the map', 'Name of a host'),
    h('div.field', {'aria-hidden': 'true'}, found.map(drawDot)),
    h('p.note', {role: 'status'}, from ? `Estimated round trips from ${from.name}:` : 'Select a host:'),
    firstOf('map', found, 60, some => h('p.tags', some.map(drawButton))),
  );
}
