// This module shows the map of round trips. Dots may cover each other, so each host is also listed below the map.

import {h} from './dom.js';
import {compareText, formatRoundTrip} from './format.js';
import {card, firstOf, hostLink, hostStatus, isLive, note, panel, search, searchBox} from './parts.js';
import {getOption, setOption} from './state.js';

// The dots appear only if hosts are further apart than this, in seconds. Within one region, they are useless.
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
  if (view.hosts_note) return card('map', 'Round trips', null, note(view.hosts_note));
  const listed = view.hosts
    .filter(host => host.expected)
    .sort((a, b) => isLive(a) - isLive(b) || compareText(a.name, b.name));
  const isPlaced = host => isLive(host) && host.place;
  const hosts = listed.filter(isPlaced);
  const [x, y] = [spanOf(hosts, 'x'), spanOf(hosts, 'y')];
  const whyEmpty =
    hosts.length < 2
      ? 'there is no map, because the agent has measured no round trip to a live host'
      : !(x.width > farApart) && 'there is no map, because all live hosts are near each other';
  const scale = 80 / Math.max(x.width, y.width * aspect); // one scale for both axes preserves distances
  const from = hosts.find(host => host.name === getOption('from')) ?? hosts.find(host => host.name === view.node);
  const timeOf = host => (from ? formatRoundTrip(estimateRoundTrip(from.place, host.place)) : 'select');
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
      'button',
      {'aria-pressed': String(host === from), title: `Estimate from ${host.name}`, on: select(host)},
      host === from ? 'start' : timeOf(host),
    );
  const drawTag = host =>
    h(
      'span.tag',
      {key: host.name},
      hostLink(host.name),
      isPlaced(host) ? drawButton(host) : isLive(host) ? h('span.soft', 'not measured') : hostStatus(host),
    );
  const found = search(listed, host => host.name);
  const legend = from ? `Estimated round trips from ${from.name}. To measure from another host, select its time.` : 'Hosts:';
  return card(
    'map',
    'Round trips',
    searchBox('Search the map', 'Name of a host'),
    note(whyEmpty) || h('div.field', {'aria-hidden': 'true'}, found.filter(isPlaced).map(drawDot)),
    panel(found, '', 'No host matches.', all => [
      h('p.note', {role: 'status'}, legend),
      firstOf('map', all, 60, some => h('p.tags', some.map(drawTag))),
    ]),
  );
}
