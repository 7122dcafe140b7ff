// This module shows the problems and the advice of `secgossip status`, and the failures that are over.

import {describeResult} from './changes.js';
import {h} from './dom.js';
import {count, day, formatAge, listNames, plural, titleOf} from './format.js';
import {age, firstOf, hostLink, icon, isLive, note, withCode} from './parts.js';
import {addressOf} from './state.js';

const maxRepairs = 2;

// listProblems returns the warnings of `secgossip status`. If node is set, only its warnings count.
export const listProblems = (view, node) =>
  view.problems.filter(p => !p.advice && (!node || nodesOfProblem(view, p).includes(node)));

const nodesOfProblem = (view, problem) => (problem.nodes?.length ? problem.nodes : [view.node]);

export const problemList = problems => firstOf('problems', problems, 3, some => h('ul.problems', some.map(warningRow)));

// nextStep formats only the console's own rollback as a command, because a member may have written the rest.
const nextStep = ({next, rollback}) =>
  rollback ? next.split(rollback).map((text, i) => [i > 0 && withCode(rollback), text]) : next;

const warningRow = problem =>
  h(
    'li',
    {key: problem.what},
    h(
      'div',
      h('p.what', problem.what),
      h('p.soft', problem.since && [age(problem.since), ' · '], nextStep(problem)),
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
  const text = h('span', h('a', {href}, titleOf(change)), `, ${formatAge(change.time)}. ${describeResult(change)}`);
  return h('li', {key: change.id}, icon('repaired'), text);
}

// headline returns the state and the words of the answer to "is anything wrong?".
function headline(view, problems) {
  const suspects = view.hosts.filter(host => host.status === 'suspect').map(host => host.name);
  const active = view.changes.find(c => c.state === 'running');
  if (view.failure) return ['no answer', 'The current state is unknown'];
  if (view.hosts_note) return ['', 'Cluster health is unknown'];
  if (problems.length) return ['failed', plural(problems.length, 'problem')];
  if (suspects.length) return ['no answer', `No answer yet from ${listNames(suspects)}`];
  if (active) return ['running', `${titleOf(active)} is in progress`];
  return ['done', 'All is well'];
}

export function healthCard(view) {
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
        !view.hosts_note &&
        h(
          'a',
          {href: addressOf('hosts')},
          `${count(expected.filter(isLive).length)} of ${plural(expected.length, 'host')} up`,
        ),
    ),
    problems.length ? problemList(problems) : repairList(view),
    note(view.hosts_note),
  );
}

export function adviceCard(view) {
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
