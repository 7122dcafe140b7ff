// This module shows the keys and certificates of the cluster, and the log.

import {h} from './dom.js';
import {expiry} from './hosts.js';
import {keyCard} from './key.js';
import {mapCard} from './map.js';
import {badge, card, firstOf, heading, note, panel, search, searchBox, table} from './parts.js';
import {getOption} from './state.js';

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

const logRow = line => h('li', {key: line}, line);

export const logView = view => [
  heading(
    'Log',
    h('p.soft', `Warnings and refused calls logged on ${view.node || "the agent's host"}, newest first.`),
    searchBox('Search the log', 'Search'),
  ),
  h(
    'section.card',
    panel(
      search(view.log, line => line),
      view.log_note,
      getOption('q') ? 'No line matches.' : 'No warnings since the agent started.',
      all => firstOf('lines', all, 100, lines => h('ol.log', lines.map(logRow))),
    ),
  ),
];
