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

const runChip = run =>
  h('a.host', {key: run.node, href: addressOfRun(run), title: run.text}, icon(run.result), run.node);

function jobRow(job) {
  const runs = job.runs ?? [],
    more = runs.length - maxNamedHosts;
  return h(
    'li',
    {key: job.name},
    icon(job.state),
    h('p.what', jobLink(job.name), job.undone && badge('not run', 'Events were left undone')),
    h('p.when', runs.length > 0 && age(runs[0].time)),
    h('p.result', sentence(job.result || 'no runs')),
    h(
      'p.hosts',
      runs.slice(0, maxNamedHosts).map(runChip),
      more > 0 && h('a.rest', {href: addressOf('jobs', job.name)}, `${count(more)} more`),
    ),
  );
}

export function jobsView(view) {
  const answer = read(view, 'jobs', {}, list => list.jobs?.some(hasOpenRun) && activePause);
  const found = search(answer.data?.jobs ?? [], job => [job.name, job.result].join(' '));
  return [
    heading('Jobs', h('p.soft', 'The latest run on each host.'), searchBox('Search jobs', 'Name or result')),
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
    [run.node, run.job, run.by, run.argument, run.text, run.undone && 'left undone'].filter(Boolean).join(' '),
  );
  return card(
    'labeled job-runs',
    title,
    searchBox('Search runs', 'Job, host, argument or result'),
    panel(found, doubtOf(view, answer), getOption('q') ? 'No run matches.' : 'No runs.', runTable),
  );
}

export const jobView = (view, job) => [heading(job), runsCard(view, 'Runs', {job})];
