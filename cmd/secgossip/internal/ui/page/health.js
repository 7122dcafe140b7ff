// This module shows the problems and the advice of `secgossip status`.

import {h} from './dom.js';
import {count, listNames, plural, titleOf} from './format.js';
import {age, firstOf, hostLink, icon, isLive, note, toneOf} from './parts.js';
import {addressOf} from './state.js';

// listProblems returns the warnings of `secgossip status`. If node is set, only its warnings count.
export const listProblems = (view, node) =>
  view.problems.filter(p => !p.advice && (!node || nodesOfProblem(view, p).includes(node)));

const nodesOfProblem = (view, problem) => (problem.nodes?.length ? problem.nodes : [view.node]);

export const problemList = problems => firstOf('problems', problems, 3, some => h('ul.problems', some.map(warningRow)));

// Threat C13: a member may have written the texts, so the page formats no part of them as a command.
const warningRow = problem =>
  h(
    'li',
    {key: problem.what},
    h(
      'div',
      h('p.what', problem.what),
      h('p.soft', problem.since && ['First reported ', age(problem.since), ' · '], problem.next),
    ),
    h('p.hosts', (problem.nodes ?? []).slice(0, 3).map(hostLink)),
  );

// headline returns the state and the words of the answer to "is anything wrong?".
function headline(view, problems) {
  const suspects = view.hosts.filter(host => host.status === 'suspect').map(host => host.name);
  const failed = view.changes.find(c => c.new && ['bad', 'warn'].includes(toneOf(c.state)));
  const active = view.changes.find(c => c.state === 'running');
  if (view.failure) return ['no answer', 'The current state is unknown'];
  if (view.hosts_note) return ['', 'Cluster health is unknown'];
  if (problems.length) return ['failed', plural(problems.length, 'problem')];
  if (suspects.length) return ['no answer', `No answer yet from ${listNames(suspects)}`];
  if (failed) return [failed.state, `${failed.name}: ${failed.result}`];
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
    problems.length > 0 && problemList(problems),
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
