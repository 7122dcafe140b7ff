'use strict';

// This file shows the last day: the failed events, the timeline and the list of events. It uses the helpers of page.js.

// stateOf converts the handler counts of a host to a word.
const stateOf = h => h.failures ? 'failed' : h.waiting ? 'running' : h.dropped || h.removed ? 'not run' : h.missed ? 'missed' : h.runs ? 'done' : 'no handler';
const styleOf = state => ['failed', 'not run', 'missed'].includes(state) ? 'bad' : state === 'done' ? 'good' : 'soft';

// listEvents returns events and values, newest first. Each has the state of each host.
function listEvents() {
  const events = view.events.map(e => ({
    key: e.seen + e.type + (e.event_id ?? e.action ?? e.text), seen: e.seen, text: e.text, title: e.title,
    hosts: ((view.outcomes ?? {})[e.event_id] ?? []).map(h => ({node: h.node, state: stateOf(h)})),
  }));
  const values = (view.values ?? []).map(v => ({
    key: v.id, seen: v.set_at, text: `set ${v.name} by ${v.set_by}: ${v.value}`, title: `set ${v.name} ${v.value}`,
    hosts: (v.hosts ?? []).map(h => ({node: h.node, state: h.state})),
  }));
  return events.concat(values, listPastRuns()).sort((a, b) => Date.parse(b.seen) - Date.parse(a.seen));
}

// listPastRuns returns the earlier values and events from the histories of the hosts, unless the page already lists them.
function listPastRuns() {
  const listed = new Set([...view.events.map(e => e.event_id), ...(view.values ?? []).map(v => v.id)]), byID = new Map();
  for (const [name, runs] of Object.entries(view.histories ?? {})) {
    for (const run of (runs ?? []).filter(run => !listed.has(run.id))) {
      if (!byID.has(run.id)) {
        byID.set(run.id, {
          key: run.id, seen: run.begin, text: `${run.kind} ${name} by ${run.client}: ${run.value}`,
          title: `${run.kind} ${name} ${run.value}`, states: new Map(), isOld: Date.now() - Date.parse(run.begin) > 24 * 60 * minute,
        });
      }
      byID.get(run.id).states.set(run.node, run.state); // the latest run of a host wins
    }
  }
  return [...byID.values()].map(({states, ...e}) => ({...e, hosts: [...states].map(([node, state]) => ({node, state}))}));
}

const namesOf = hosts => hosts.slice(0, 5).map(h => h.node).join(', ') + (hosts.length > 5 ? ` and ${count(hosts.length - 5)} more` : '');

// describeHosts returns one sentence for each state, with problems first.
function describeHosts(hosts) {
  const phrases = {failed: 'Failed on', 'not run': 'Dropped on', missed: 'Missed on', running: 'Not done yet on', done: 'Ran on', 'no handler': 'Nothing ran on'};
  return [...new Set([...Object.keys(phrases), ...hosts.map(h => h.state)])].flatMap(state => {
    const some = hosts.filter(h => h.state === state);
    const phrase = phrases[state] ?? state[0].toUpperCase() + state.slice(1) + ':';
    return some.length ? [element('span', {class: styleOf(state)}, `${phrase} ${namesOf(some)}. `)] : [];
  });
}

function showFailedEvents(events) {
  const failed = events.map(e => ({...e, hosts: e.hosts.filter(h => styleOf(h.state) === 'bad')})).filter(e => e.hosts.length && !e.isOld);
  $('failed').closest('section').hidden = !failed.length;
  showFirst('failed', failed, e => e.key, e => element('li', {},
    element('time', {datetime: e.seen}, clock(e.seen) + ' UTC'), ' ', element('strong', {}, e.title ?? e.text), ' ', ...describeHosts(e.hosts)));
}

// listAbsences returns the periods in which each member was absent, by name. A period without an end still lasts.
function listAbsences() {
  const periods = new Map(view.members.map(m => [m.name, []]));
  for (const e of view.events.toReversed()) {
    for (const {name} of e.members ?? []) {
      const latest = periods.get(name)?.at(-1), isAbsent = latest && !latest.end;
      if (e.type === 'member-join' && isAbsent) latest.end = e.seen;
      if (['member-failed', 'member-leave'].includes(e.type) && !isAbsent) periods.get(name)?.push({begin: e.seen, cause: e.type === 'member-failed' ? 'failed' : 'left'});
    }
  }
  // The agent has no record of a change that happened while it was off.
  for (const m of view.members) {
    const latest = periods.get(m.name).at(-1), isAbsent = latest && !latest.end;
    if (live(m) && isAbsent) latest.end = Date.parse(m.since) > Date.parse(latest.begin) ? m.since : latest.begin;
    if (!live(m) && !isAbsent && m.since) periods.get(m.name).push({begin: m.since, cause: m.status === 'failed' ? 'failed' : 'left'});
  }
  return periods;
}

const minute = 60000;
const describeAbsence = a => `${a.cause} ${clock(a.begin)}` + (a.end ? `, returned ${clock(a.end)}` : '');

// showTimeline draws one row for each member. The axis is the shortest period that contains everything, at most a day.
function showTimeline(events) {
  const absences = listAbsences(), marks = new Map(view.members.map(m => [m.name, []]));
  const now = Math.max(Date.now(), ...events.slice(0, 1).map(e => Date.parse(e.seen)));
  const times = events.filter(e => e.hosts.length).map(e => e.seen).concat([...absences.values()].flat().map(a => a.begin));
  const age = times.reduce((most, at) => Math.max(most, now - Date.parse(at)), 0);
  const step = minute * ([2, 5, 15, 60, 180].find(minutes => 4 * minutes * minute >= age) ?? 360);
  const end = Math.ceil(now / step) * step, begin = end - 5 * step;
  const percent = at => Math.round(Math.max(0, (new Date(at) - begin) / (end - begin)) * 1000) / 10;
  for (const e of events.filter(e => Date.parse(e.seen) >= begin)) {
    for (const h of e.hosts.filter(h => !['no handler', 'off'].includes(h.state))) {
      marks.get(h.node)?.push({x: percent(e.seen), style: styleOf(h.state), title: `${clock(e.seen)} ${e.title ?? e.text}: ${h.state}`});
    }
  }
  const hasTrouble = row => row.absences.length > 0 || row.marks.some(mark => mark.style === 'bad');
  const rows = view.members.map(m => ({
    name: m.name, now: percent(now), marks: marks.get(m.name).sort((a, b) => (a.style === 'bad') - (b.style === 'bad')), // failures on top
    absences: absences.get(m.name).filter(a => !a.end || Date.parse(a.end) >= begin)
      .map(a => ({x: percent(a.begin), to: percent(a.end ?? now), cause: a.cause, title: describeAbsence(a)})),
  })).sort((a, b) => hasTrouble(b) - hasTrouble(a) || order(a.name, b.name));
  $('timeline').closest('section').hidden = !times.length;
  $('axis').replaceChildren(...[0, 1, 2, 3, 4, 5].map(i => element('span', {}, new Date(begin + i * step).toISOString().slice(11, 16))));
  showFirst('timeline', rows, row => row.name, drawRow);
}

function drawRow(row) {
  const titled = (name, attributes, title) => element(name, attributes, element('title', {}, title));
  const failures = row.marks.filter(mark => mark.style === 'bad').length;
  const picture = element('svg', {role: 'img', 'aria-label': `${row.marks.length} events, ${failures} failed`},
    element('rect', {class: 'track', y: 11, height: 2, width: row.now + '%'}),
    ...row.absences.map(a => titled('rect', {class: a.cause, x: a.x + '%', y: 6, height: 12, width: Math.max(0.6, a.to - a.x) + '%'}, a.title)),
    // A failure has its own shape, because some people cannot distinguish red from green.
    ...row.marks.map(mark => mark.style === 'bad' ? element('text', {class: 'bad', x: mark.x + '%', y: 18}, '✕', element('title', {}, mark.title))
      : titled('circle', {class: mark.style, cx: mark.x + '%', cy: 12, r: 4}, mark.title)));
  const latest = row.absences.slice(-3).map(a => a.title).join('; ');
  return element('li', {}, element('strong', {title: row.name}, row.name), picture, ...latest ? [element('p', {}, latest)] : []);
}

function showHistory() {
  const events = listEvents();
  showFailedEvents(events);
  showTimeline(events);
  showFirst('events', events, e => e.key, e =>
    element('li', {}, element('time', {datetime: e.seen}, clock(e.seen)), ' ' + e.text + ' ', ...describeHosts(e.hosts)));
  $('missed').textContent = view.missed;
}
