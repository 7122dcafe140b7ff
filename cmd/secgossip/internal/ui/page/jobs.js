// This module shows the jobs with their latest results, and the runs of `secgossip handlers runs NAME`.

import {h} from './dom.js';
import {count} from './format.js';
import {
  age,
  badge,
  card,
  clockTime,
  firstOf,
  heading,
  hostLink,
  icon,
  isOpen,
  jobLink,
  panel,
  release,
  search,
  searchBox,
  sentence,
  table,
} from './parts.js';
import {activePause, addressOf, addressOfRun, doubtOf, getOption, read} from './state.js';

const maxNamedHosts = 12;

const hasOpenRun = list => list.runs?.some(run => isOpen(run.result)) && activePause;

// addressOfVerdict returns the view that explains the verdict of a host for a job.
function addressOfVerdict(host) {
  if (host.run) return addressOfRun(host.run);
  return host.value ? addressOf('values', host.value) : addressOf('hosts', host.node);
}

const hostChip = host =>
  h(
    'a.host',
    {key: host.node, href: addressOfVerdict(host), title: host.detail || host.state},
    icon(host.state),
    host.node,
  );

// reasonLine explains the most urgent verdict that has a reason.
function reasonLine(hosts) {
  const {node, detail, run} = hosts.find(host => host.state !== 'done' && host.detail) ?? {};
  const cause = run && [', for ', run.event, run.argument && [' ', release(run.argument)]];
  return node && h('p.reason.soft', `On ${node}`, cause, ' · ', detail);
}

function jobRow(job) {
  const found = search(job.hosts ?? [], host => host.node);
  const hosts = found.length > 0 ? found : (job.hosts ?? []),
    more = hosts.length - maxNamedHosts;
  return h(
    'li',
    {key: job.name},
    icon(job.state),
    h('p.what', jobLink(job.name)),
    h('p.when', job.time && age(job.time)),
    h('p.result', sentence(job.result || 'no runs')),
    reasonLine(hosts),
    h(
      'p.hosts',
      hosts.slice(0, more > 1 ? maxNamedHosts : Infinity).map(hostChip),
      more > 1 && h('a.rest', {href: addressOf('jobs', job.name)}, `${count(more)} more`),
    ),
  );
}

export function jobsView(view) {
  const hasOpenHost = job => job.hosts?.some(host => isOpen(host.state));
  const answer = read(view, 'jobs', {}, list => list.jobs?.some(hasOpenHost) && activePause);
  const found = search(answer.data?.jobs ?? [], job =>
    [job.name, job.result, ...(job.hosts ?? []).map(host => host.node)].join(' '),
  );
  return [
    heading('Jobs', h('p.soft', 'The latest result on each host.'), searchBox('Search jobs', 'Job, host or result')),
    h(
      'section.card',
      panel(found, doubtOf(view, answer), getOption('q') ? 'No job matches.' : 'No host has a job.', all =>
        firstOf('jobs', all, 50, jobs => h('ol.changes.jobs', jobs.map(jobRow))),
      ),
    ),
  ];
}

const runResult = run =>
  h(
    'span.state',
    badge(run.result),
    run.reason && h('span.soft', run.reason),
    run.undone && h('span.warn', {title: 'No later run has done the work of this event'}, 'left undone'),
    run.dismissed && h('span.soft', {title: 'A client has cleared the warning'}, 'dismissed'),
  );

// runTable shows one row for each run.
export const runTable = runs =>
  firstOf('runs', runs, 50, some =>
    table(
      ['Time', 'Host', 'Job', 'By', 'Argument', 'Result', 'Took', 'Event'],
      some.map(run => [
        [run.id, run.node, run.job, run.time].join(),
        clockTime(run.time),
        hostLink(run.node),
        jobLink(run.job),
        run.by || '–',
        release(run.argument),
        runResult(run),
        run.took || '–',
        h('a', {href: addressOfRun(run)}, 'Output'),
      ]),
    ),
  );

// runsCard shows the runs of a job on all hosts, or of all jobs on a host.
export function runsCard(view, title, parameters) {
  const answer = read(view, 'job-runs', parameters, hasOpenRun);
  const found = search(answer.data?.runs ?? [], run =>
    [run.node, run.job, run.by, run.argument, run.text, run.undone && 'left undone', run.dismissed && 'dismissed']
      .filter(Boolean)
      .join(' '),
  );
  return card(
    'labeled job-runs',
    title,
    searchBox('Search runs', 'Job, host, argument or result'),
    panel(found, doubtOf(view, answer), getOption('q') ? 'No run matches.' : 'No runs.', runTable),
  );
}

export const jobView = (view, job) => [heading(job), runsCard(view, 'Runs', {job})];
