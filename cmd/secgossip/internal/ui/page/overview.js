// This module shows the first screen: the problems, the releases and the latest changes.

import {changeList, nodesOf, titleOf} from './changes.js';
import {h} from './dom.js';
import {count, day, formatAge, formatPeriod, listNames, plural} from './format.js';
import {age, card, empty, firstOf, hostLink, icon, isFinished, isLive, note, withCode} from './parts.js';
import {addressOf} from './state.js';
import {timelineCard} from './timeline.js';
import {valueLine, valueSummary} from './values.js';

// listProblems returns the changes that have left hosts in a failed state, and the warnings of the agents. A warning
// about a failed run on these hosts belongs to the change. If node is set, only its problems count.
export function listProblems(view, node) {
  let warnings = view.problems.filter(p => !p.advice && (!node || nodesOfProblem(view, p).includes(node)));
  // The failure of an event counts for a day, as in `secgossip status`.
  const isRelevant = c => Date.now() - new Date(c.time) < day || view.values.some(v => v.name === c.name && v.value);
  const failures = view.changes
    .filter(c => c.state === 'failed' && isRelevant(c))
    .flatMap(change => {
      const runs = (change.runs ?? []).filter(
        run => run.state === 'failed' && run.latest && (!node || run.node === node),
      );
      return runs.length ? [{change, runs}] : [];
    });
  for (const failure of failures) {
    const nodes = new Set(failure.runs.map(run => run.node));
    failure.warnings = warnings.filter(p => p.failed_run && nodesOfProblem(view, p).every(name => nodes.has(name)));
    warnings = warnings.filter(p => !failure.warnings.includes(p));
  }
  return [...failures, ...warnings];
}

const nodesOfProblem = (view, problem) => (problem.nodes?.length ? problem.nodes : [view.node]);

export const countProblems = view => listProblems(view).length;

export const problemList = (view, problems) =>
  firstOf('problems', problems, 3, some =>
    h(
      'ul.problems',
      some.map(p => (p.change ? failureRow(view, p) : warningRow(p))),
    ),
  );

// rollbackCommand returns the command that sets the text from before a change, or null if the shell would need quotes.
function rollbackCommand(view, {name, text}) {
  const stored = view.values.find(v => v.name === name)?.value;
  const earlier =
    stored !== text
      ? stored
      : view.changes.find(c => c.kind === 'value' && c.name === name && c.state === 'done' && c.text !== text)?.text;
  const isPlain = word => /^\w[\w.:/@+-]*$/.test(word ?? '');
  return isPlain(name) && isPlain(earlier) ? `secgossip set --wait ${name} ${earlier}` : null;
}

function failureRow(view, {change, runs, warnings}) {
  const href = addressOf('changes', change.id);
  const reasons = [...new Set(runs.map(run => run.reason).filter(Boolean))];
  const rollback = rollbackCommand(view, change);
  return h(
    'li',
    {key: change.id},
    h(
      'div',
      h('p.what', h('a', {href}, titleOf(change)), ' failed on ', listNames(runs.map(run => run.node))),
      h(
        'p.soft',
        age(runs[0].begin),
        reasons.length > 0 && ' · ' + listNames(reasons, 1),
        rollback && [' · to roll back, run ', h('code', rollback)],
      ),
      warnings.length > 0 &&
        h('details', h('summary', plural(warnings.length, 'related warning')), h('ul', warnings.map(warningRow))),
    ),
    h('a.button', {href}, 'Show output'),
  );
}

const warningRow = problem =>
  h(
    'li',
    {key: problem.what},
    h(
      'div',
      h('p.what', withCode(problem.what)),
      h('p.soft', problem.since && [age(problem.since), ' · '], withCode(problem.next)),
    ),
    h('p.hosts', (problem.nodes ?? []).slice(0, 3).map(hostLink)),
  );

// repairList shows the failures of the last day that are over. Failed runs come before absent hosts.
function repairList(view) {
  const repairs = view.changes.filter(c => c.state === 'repaired' && Date.now() - new Date(c.end) < day);
  repairs.sort((a, b) => (a.kind === 'host') - (b.kind === 'host'));
  return repairs.length > 0 && h('ul.repairs', repairs.slice(0, maxRepairs).map(repairRow));
}

function repairRow(change) {
  const href = change.runs ? addressOf('changes', change.id) : addressOf('hosts', change.name);
  const where = change.runs ? ` failed on ${listNames(nodesOf(change, 'repaired'))}` : '';
  const result = `${change.runs ? 'Repaired' : 'Back'} after ${formatPeriod(change.time, change.end)}.`;
  const text = h('span', h('a', {href}, titleOf(change)), `${where}, ${formatAge(change.time)}. ${result}`);
  return h('li', {key: change.id}, icon('repaired'), text);
}

// headline returns the state and the words of the answer to "is anything wrong?".
function headline(view, problems) {
  const suspects = view.hosts.filter(host => host.status === 'suspect').map(host => host.name);
  const active = view.changes.find(c => c.state === 'running');
  if (view.failure) return ['no answer', 'The agent does not answer'];
  if (problems.length) return ['failed', plural(problems.length, 'problem')];
  if (suspects.length) return ['no answer', `No answer yet from ${listNames(suspects)}`];
  if (active) return ['running', `${titleOf(active)} is in progress`];
  return ['done', 'All is well'];
}

function healthCard(view) {
  const problems = listProblems(view),
    [state, words] = headline(view, problems);
  const expected = view.hosts.filter(host => host.expected);
  return h(
    'section.card.health',
    {class: problems.length > 0 && 'alarm'},
    h(
      'div.head',
      h('h1', {'aria-live': 'polite'}, icon(state), h('span', words)),
      !view.failure &&
        h(
          'a',
          {href: addressOf('hosts')},
          `${count(expected.filter(isLive).length)} of ${plural(expected.length, 'host')} up`,
        ),
    ),
    problems.length ? problemList(view, problems) : repairList(view),
  );
}

function adviceCard(view) {
  const advice = view.problems.filter(p => p.advice);
  return (
    advice.length > 0 &&
    h(
      'details.card.advice',
      h('summary', plural(advice.length, 'suggestion')),
      h('ul.problems', advice.map(warningRow)),
    )
  );
}

const maxValues = 4,
  maxChanges = 5,
  maxRepairs = 2,
  minTimelineChanges = 3;

export function overview(view) {
  const changes = view.changes.filter(c => c.kind !== 'other');
  // Values with work left come first, then the values that have changed last.
  const lastChange = value => Date.parse(changes.find(c => c.kind === 'value' && c.name === value.name)?.time) || 0;
  const isSettled = value => value.hosts.every(isFinished);
  const values = view.values.toSorted((a, b) => isSettled(a) - isSettled(b) || lastChange(b) - lastChange(a));
  const showValue = (value, i) => (i > 0 && isSettled(value) ? valueLine(value) : valueSummary(view, value));
  // The timeline shows the last day, and at least the latest changes of the first value.
  const name = values[0]?.name;
  const latest = changes.filter(c => c.kind === 'value' && c.name === name).slice(0, minTimelineChanges);
  const since = Math.min(Date.now() - day, ...latest.map(c => Date.parse(c.time)));
  const seeAll = (tab, text) => h('a', {href: addressOf(tab)}, text);
  return [
    healthCard(view),
    h(
      'div.columns.even',
      card(
        'releases',
        'Releases',
        seeAll('values', values.length > maxValues ? `All ${values.length} values` : 'All values'),
        values.slice(0, maxValues).map(showValue),
        noValues(view),
        note(view.values_note),
      ),
      card(
        'recent',
        'Recent changes',
        seeAll('changes', 'All changes'),
        changeList(changes.slice(0, maxChanges)),
        note(view.changes_note),
      ),
    ),
    timelineCard(view, {name, since}),
    adviceCard(view),
  ];
}

export const noValues = view =>
  !view.values.length &&
  !view.values_note &&
  (view.has_values
    ? empty(
        withCode(
          'No value is set. After `secgossip set --rolling 1 deploy v1.0`, each host and its release appear here.',
        ),
      )
    : empty('Asking the hosts …'));
