// This module polls `secgossip ui`, and shows the view that the address names.

import {changesView} from './changes.js';
import {clusterView, logView} from './cluster.js';
import {h, update} from './dom.js';
import {eventView} from './event.js';
import {formatClock, second} from './format.js';
import {listProblems} from './health.js';
import {hostView, hostsView} from './hosts.js';
import {jobView, jobsView} from './jobs.js';
import {overview} from './overview.js';
import {empty, heading, note, sentence} from './parts.js';
import {securityView} from './security.js';
import {addressOf, call, expireAnswers, readAddress} from './state.js';
import {valueView, valuesView} from './values.js';

// Each tab has a path, a title, a view, a view for one of its items, and the note that explains why an item may be
// missing. The view of a missing item returns nothing.
const tabs = [
  ['', 'Overview', overview],
  ['hosts', 'Hosts', hostsView, hostView],
  ['jobs', 'Jobs', jobsView, jobView],
  ['values', 'Values', valuesView, valueView, 'values_note'],
  ['changes', 'Changes', changesView, eventView],
  ['cluster', 'Cluster', clusterView],
  ['security', 'Security', securityView],
  ['log', 'Log', logView],
];

// A stalled connection, as through `ssh -L`, causes no error. So the page turns gray if the agent's last answer is
// older than maxAge. maxPause leaves time for the console's own pause, and for a slow link.
const maxAge = 14 * second,
  maxPause = 3 * second;

const [header, alert, main] = ['header', 'alert', 'main'].map(id => document.getElementById(id));
let view,
  expiry,
  failure = '';

function show() {
  const [path, item] = readAddress().parts;
  const [, title, listView, itemView, noteName] = tabs.find(([tab]) => tab === path) ?? [];
  const problems = view ? listProblems(view).length : 0;
  update(
    header,
    h(
      'div.bar',
      h('a.brand', {href: addressOf()}, h('img', {src: 'icon.svg', alt: ''}), view?.cluster || 'secgossip'),
      h(
        'nav',
        tabs.map(([tab, name]) =>
          h(
            'a',
            {href: addressOf(tab), 'aria-current': tab === path && 'page'},
            name,
            !tab && problems > 0 && h('span.count', problems),
          ),
        ),
      ),
      view && h('p.source', view.node && `Seen from ${view.node} · `, 'UTC'),
    ),
  );

  const reason = failure || view?.failure;
  update(alert, sentence(reason));
  alert.hidden = !reason;
  main.classList.toggle('stale', Boolean(reason));
  if (!view) return update(main, !reason && note('asking the agent …'));

  const doubt = view[noteName];
  const content = (item ? itemView?.(view, item) : listView?.(view)) ?? [
    heading(doubt ? item : 'Not found'),
    note(doubt) || empty('This agent has no record of that item. ', h('a', {href: addressOf()}, 'Go to the overview')),
  ];
  update(main, [
    reason && empty(`This is the last known state. The agent last answered at ${formatClock(view.seen)}.`),
    h('div.view', {key: [path, item].join()}, content),
  ]);
  const name = main.querySelector('h1')?.textContent;
  document.title = (problems ? `(${problems}) ` : '') + [item ? name : title, view.cluster].filter(Boolean).join(' · ');
}

function fail(reason) {
  failure = reason;
  if (view) view.failure = reason;
  show();
}

function expireAfter(delay) {
  clearTimeout(expiry);
  expiry = setTimeout(() => failure || view?.failure || fail('the agent or the console is not answering'), delay);
}

async function poll() {
  const begin = performance.now();
  try {
    const fresh = await call('view');
    for (const list of ['problems', 'hosts', 'values', 'changes', 'authorities', 'log']) fresh[list] ??= [];
    if (fresh.seen) {
      view = fresh; // the agent has answered at least once
      expireAfter(maxAge - fresh.age_s * second - (performance.now() - begin));
    }
    failure = fresh.seen ? '' : fresh.failure;
    show();
  } catch (error) {
    fail(error.message);
  } finally {
    // A large cluster needs more time for each view, and is polled less often.
    const pause = document.hidden ? maxPause : Math.max(second, 5 * (performance.now() - begin));
    setTimeout(poll, Math.min(maxPause, pause));
  }
}

history.scrollRestoration = 'manual';
addEventListener('scrollend', () => history.replaceState({top: scrollY}, ''));
addEventListener('hashchange', () => {
  main.replaceChildren(); // a search box shows the search of the new address
  expireAnswers();
  show();
  main.focus({preventScroll: true});
  scrollTo({top: history.state?.top ?? 0});
});
addEventListener('redraw', show);
addEventListener('keydown', event => {
  const box = main.querySelector('.search');
  if (event.key === '/' && box && !event.target.matches('input')) {
    event.preventDefault();
    box.focus();
  }
});
document.getElementById('skip').onclick = () => main.focus();
show();
expireAfter(maxAge);
poll();
