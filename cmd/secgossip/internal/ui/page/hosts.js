// This module shows the list of hosts, and one host.

import {historyPanel} from './changes.js';
import {h} from './dom.js';
import {compareText, count, formatDate, formatPeriod, formatRoundTrip, plural} from './format.js';
import {listProblems, problemList} from './health.js';
import {
  age,
  badge,
  card,
  empty,
  facts,
  firstOf,
  heading,
  hostLink,
  hostStatus,
  icon,
  isFinished,
  isLive,
  labelOf,
  note,
  release,
  search,
  searchBox,
  sentence,
  table,
  valueLink,
} from './parts.js';
import {pastRunsCard, runList} from './runs.js';
import {getOption, setOption} from './state.js';
import {timelineCard} from './timeline.js';
import {stateOfHost} from './values.js';

const maxValueColumns = 3;

const tagsOf = host =>
  Object.entries(host.tags ?? {})
    .map(([name, value]) => `${name}=${value}`)
    .sort();
const tagList = host =>
  tagsOf(host).length
    ? h(
        'span.tags',
        tagsOf(host).map(tag => h('span.tag', {title: tag}, tag)),
      )
    : '–';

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
        {title: labelOf(host.state)},
        icon(host.state),
        host.value && release(host.value),
        !isFinished(host) && h('span.soft', labelOf(host.state)),
      );

// listColumns returns the title, the cell and the sort key of each column.
function listColumns(view, values) {
  return [
    ['Host', hostTitle, host => host.name],
    [
      'Status',
      host => [hostStatus(host), !isLive(host) && host.since && h('span.since', age(host.since))],
      host => host.status,
    ],
    ...values
      .slice(0, maxValueColumns)
      .map(([name, hosts]) => [
        name,
        host => valueCell(hosts.get(host.name)),
        host => hosts.get(host.name)?.value ?? '',
      ]),
    ['Address', host => host.address || '–', host => host.address],
    ['Tags', tagList, host => tagsOf(host).join()],
    ['Round trip', host => roundTrip(view, host), host => String(Math.round((host.rtt_s ?? 1e3) * 1e6))],
    ['Agent', host => release(host.version), host => host.version],
  ];
}

export function hostsView(view) {
  if (view.hosts_note) return [heading('Hosts'), h('section.card', note(view.hosts_note))];
  const values = view.values
    .filter(v => v.hosts.length)
    .sort((a, b) => compareText(a.name, b.name))
    .map(v => [v.name, new Map(v.hosts.map(host => [host.node, host]))]);
  const statesOf = host => values.flatMap(([, hosts]) => hosts.get(host.name) ?? []);
  const found = search(view.hosts, host =>
    [
      host.name,
      host.keeper ? 'keeper' : '',
      host.detail,
      host.address,
      host.version,
      ...tagsOf(host),
      ...statesOf(host).flatMap(v => [v.value, labelOf(v.state)]),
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
        : statesOf(host).every(isFinished)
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

// changesOf returns the absences of a host, and one change for each of its runs.
const changesOf = (view, name) =>
  view.changes.flatMap(change =>
    change.kind === 'host' && change.name === name
      ? [change]
      : (change.runs ?? [])
          .filter(run => run.node === name)
          .map(run => ({
            ...change,
            time: run.begin,
            state: run.state,
            result: sentence([run.repaired_at ? 'failed' : run.state, run.reason].filter(Boolean).join(': ')),
            end: run.repaired_at,
            ending: run.repaired_at && run.state,
          })),
  );

export function hostView(view, name) {
  const host = view.hosts.find(host => host.name === name),
    changes = changesOf(view, name);
  const history = card('history', 'History', null, historyPanel(view, changes, 10));
  if (view.hosts_note) return [heading(name), h('section.card', note(view.hosts_note)), history];
  if (!host) return changes.length ? [heading(name, badge('gone', 'Not in the cluster')), history] : null;
  const problems = listProblems(view, name);
  const values = view.values.flatMap(v => v.hosts.filter(entry => entry.node === name).map(entry => [v.name, entry]));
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
    timelineCard(view, {name: changes.find(c => c.kind === 'value')?.name, node: name}),
    h(
      'div.columns',
      h(
        'div.stack',
        values.length > 0 &&
          card(
            'values',
            'Values',
            null,
            table(
              ['Name', 'Latest run', 'State'],
              values.map(([value, entry]) => [value, valueLink(value), release(entry.value), stateOfHost(entry)]),
            ),
          ),
        card('runs', 'Latest runs and their output', null, runList(view, name)),
      ),
      history,
    ),
    pastRunsCard(view, name),
  ];
}
