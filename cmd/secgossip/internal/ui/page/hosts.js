// This module shows the list of hosts, and one host.

import {historyPanel} from './changes.js';
import {h} from './dom.js';
import {compareText, count, formatDate, formatPeriod, formatRoundTrip, plural} from './format.js';
import {listProblems, problemList} from './health.js';
import {runsCard} from './jobs.js';
import {
  age,
  badge,
  card,
  describeAbsence,
  empty,
  facts,
  firstOf,
  heading,
  hostLink,
  hostStatus,
  icon,
  isLive,
  labelOf,
  note,
  release,
  search,
  searchBox,
  table,
  valueLink,
} from './parts.js';
import {runList} from './runs.js';
import {getOption, setOption} from './state.js';
import {valueRow} from './values.js';

const maxValueColumns = 3,
  maxListedTags = 4;

const tagsOf = host =>
  Object.entries(host.tags ?? {})
    .map(([name, value]) => `${name}=${value}`)
    .sort();
function tagList(host, limit = Infinity) {
  const tags = tagsOf(host);
  return h(
    'span.tags',
    tags.slice(0, limit).map(tag => h('span.tag', {title: tag}, tag)),
    tags.length > limit && h('span.soft', `${tags.length - limit} more`),
    !tags.length && '–',
  );
}

export const hostTitle = host => [hostLink(host.name), host.keeper && badge('', 'keeper')];

export const roundTrip = (view, host) =>
  host.name === view.node
    ? h('span.soft', "the agent's host")
    : formatRoundTrip(host.rtt_s) + (host.path && host.path !== 'udp' ? ` (${host.path})` : '');

export const expiry = item =>
  !item.until
    ? '–'
    : h('span', {class: item.overdue && 'bad'}, formatDate(item.until), item.overdue && ', renewal is overdue');

const valueCell = host =>
  !host
    ? '–'
    : h(
        'span.state',
        {title: host.detail},
        icon(host.state),
        release(host.runs),
        host.state !== 'done' && h('span.soft', labelOf(host.state)),
      );

const listFollowers = value => (value.hosts ?? []).filter(host => host.state !== 'no handler');

// listColumns returns the title, the cell and the sort key of each column.
function listColumns(view, values) {
  return [
    ['Host', hostTitle, host => host.name],
    [
      'Status',
      host => [hostStatus(host), !isLive(host) && host.since && h('span.since', age(host.since))],
      host => (!host.expected ? '3' : host.status === 'failed' ? '0' : isLive(host) ? '2' : '1') + host.status,
    ],
    ...values
      .slice(0, maxValueColumns)
      .map(([name, hosts]) => [
        name,
        host => valueCell(hosts.get(host.name)),
        host => hosts.get(host.name)?.runs ?? '',
      ]),
    ['Address', host => host.address || '–', host => host.address],
    ['Tags', host => tagList(host, maxListedTags), host => tagsOf(host).join()],
    ['Round trip', host => roundTrip(view, host), host => String(Math.round((host.rtt_s ?? 1e3) * 1e6))],
    ['Agent', host => release(host.version), host => host.version],
  ];
}

export function hostsView(view) {
  if (view.hosts_note) return [heading('Hosts'), h('section.card', note(view.hosts_note))];
  const values = view.values
    .toSorted((a, b) => compareText(a.name, b.name))
    .map(v => [v.name, new Map(listFollowers(v).map(host => [host.node, host]))]);
  const statesOf = host => values.flatMap(([, hosts]) => hosts.get(host.name) ?? []);
  const found = search(view.hosts, host =>
    [
      host.name,
      host.keeper ? 'keeper' : '',
      host.detail,
      host.address,
      host.version,
      ...tagsOf(host),
      ...statesOf(host).flatMap(v => [v.runs, labelOf(v.state)]),
    ].join(' '),
  );

  const columns = listColumns(view, values),
    order = getOption('sort'),
    direction = order.startsWith('-') ? -1 : 1;
  const sorted = columns.find(([title]) => title === order.replace(/^-/, ''));
  const urgency = host =>
    !host.expected
      ? 3
      : host.status !== 'alive' || statesOf(host).some(v => v.state === 'failed')
        ? 0
        : statesOf(host).every(v => v.state === 'done')
          ? 2
          : 1;
  const keys = new Map(found.map(host => [host, sorted ? sorted[2](host) : String(urgency(host))]));
  found.sort((a, b) => direction * compareText(keys.get(a), keys.get(b)) || compareText(a.name, b.name));
  const sortButton = title =>
    h(
      'th',
      {scope: 'col', 'aria-sort': title === sorted?.[0] && (direction > 0 ? 'ascending' : 'descending')},
      h('button', {on: {click: () => setOption('sort', order === title ? '-' + title : title)}}, title),
    );

  const total = plural(view.hosts.length, 'host');
  return [
    heading(
      'Hosts',
      h('p.soft', {role: 'status'}, found.length < view.hosts.length ? `${count(found.length)} of ${total}` : total),
      searchBox('Search hosts', 'Name, status, release or tag'),
    ),
    h(
      'section.card.sortable',
      firstOf('hosts', found, 50, some =>
        table(
          columns.map(([title]) => title),
          some.map(host => [host.name, ...columns.map(([, cell]) => cell(host))]),
          sortButton,
        ),
      ),
      !found.length && empty('No host matches.'),
    ),
  ];
}

export function hostView(view, name) {
  const host = view.hosts.find(host => host.name === name),
    changes = view.changes.filter(c => c.kind === 'host' && c.name === name);
  const history = card('history', 'History', null, historyPanel(view, changes, 10));
  if (view.hosts_note) return [heading(name), h('section.card', note(view.hosts_note)), history];
  if (!host) return changes.length ? [heading(name, badge('left', 'Not in the cluster')), history] : null;
  const problems = listProblems(view, name),
    absence = describeAbsence(view, name);
  const values = view.values.flatMap(value =>
    listFollowers(value)
      .filter(entry => entry.node === name)
      .map(entry => [value.name, valueLink(value.name), ...valueRow(entry)]),
  );
  return [
    heading(name, hostStatus(host), host.keeper && badge('', 'keeper')),
    problems.length > 0 && h('section.card.health.alarm', problemList(problems)),
    h(
      'section.card',
      facts([
        ['Address', host.address || '–'],
        host.since && [isLive(host) ? 'In contact for' : 'Absent for', formatPeriod(host.since, Date.now())],
        ['Round trip', roundTrip(view, host)],
        ['Agent', host.version || '–'],
        ['Certificate expires', expiry(host)],
        ['Key', h('span', {title: host.key}, host.key.slice(0, 16) || '–')],
        ['Gossip key', host.epoch || '–'],
        ['Tags', tagList(host)],
      ]),
    ),
    values.length > 0 && card('values', 'Values', null, table(['Name', 'Runs', 'State'], values)),
    absence
      ? card('job-runs', 'Runs', null, note(`the runs are unavailable because ${absence}`))
      : runsCard(view, 'Runs', {host: name}),
    h('div.columns', card('runs', 'Latest output', null, runList(view, name)), history),
  ];
}
