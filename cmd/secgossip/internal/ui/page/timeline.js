// This module draws one row for each host: the texts that it has run for one value, its failed events and its absences.

import {titleOf} from './changes.js';
import {h} from './dom.js';
import {compareText, day, formatClock, hour, minute, second} from './format.js';
import {card, firstOf, hostLink, icon, labelOf, toneOf} from './parts.js';

const steps = [
  2 * second,
  5 * second,
  10 * second,
  30 * second,
  minute,
  2 * minute,
  5 * minute,
  10 * minute,
  30 * minute,
  hour,
  2 * hour,
  6 * hour,
  12 * hour,
  day,
  2 * day,
  7 * day,
  30 * day,
  180 * day,
];
const maxTicks = 8,
  maxRows = 10;

const isFailure = state => state === 'failed' || state === 'repaired';

// listRows returns the bands, marks and absences of each host, oldest first.
function listRows(view, {name, node, isAboutValue}) {
  const value = view.values.find(v => v.name === name);
  const rows = new Map(
    view.hosts
      .filter(host => (node ? host.name === node : host.expected))
      .map(host => [host.name, {name: host.name, bands: [], marks: [], absences: []}]),
  );
  for (const change of view.changes.toReversed()) {
    if (change.kind === 'host' && change.state) {
      rows
        .get(change.name)
        ?.absences.push({
          begin: Date.parse(change.time),
          end: Date.parse(change.end) || Infinity,
          state: change.state,
          title: titleOf(change),
        });
    }
    const isBand = change.kind === 'value' && change.name === name;
    for (const run of (change.runs ?? []).filter(run => isBand || (!isAboutValue && isFailure(run.state)))) {
      const title = `${titleOf(change)}: ${labelOf(run.state).toLowerCase()}`;
      rows
        .get(run.node)
        ?.[isBand ? 'bands' : 'marks'].push({begin: Date.parse(run.begin), state: run.state, text: change.text, title});
    }
  }
  for (const row of rows.values()) {
    row.bands = row.bands
      .sort((a, b) => a.begin - b.begin)
      .filter((band, i, all) => band.state !== all[i - 1]?.state || band.text !== all[i - 1].text);
    row.bands.forEach((band, i) => {
      band.end = row.bands[i + 1]?.begin ?? Infinity;
      band.tone = isFailure(band.state)
        ? 'bad'
        : band.state !== 'done'
          ? toneOf(band.state)
          : band.end < Infinity
            ? 'soft'
            : !value?.value || value.value === band.text
              ? 'good'
              : 'warn';
    });
  }
  return [...rows.values()].filter(
    row => row.bands.length || (!isAboutValue && row.marks.length + row.absences.length),
  );
}

// choosePeriod returns the time of a change until its repair, or else the time from the oldest item until now.
function choosePeriod(rows, {maxAge = Infinity, change}) {
  let begin = Infinity,
    end = Date.now();
  for (const item of rows.flatMap(row => [...row.bands, ...row.marks, ...row.absences])) {
    if (end - item.begin < maxAge) begin = Math.min(begin, item.begin);
  }
  if (change) {
    begin = Date.parse(change.time);
    if (change.state !== 'failed' && change.state !== 'running') {
      end = change.runs.reduce(
        (latest, run) => Math.max(latest, Date.parse(run.repaired_at ?? run.end ?? run.begin)),
        begin,
      );
    }
  } else if (begin === Infinity) begin = end - day;
  const margin = Math.max(end - begin, 5 * second) * (change ? 0.2 : 0.02);
  return [Math.min(begin, end) - margin, Math.min(Date.now(), end + margin)];
}

// timelineCard returns the timeline, or null if nothing has happened. options.name selects the value for the bands.
export function timelineCard(view, options) {
  const rows = listRows(view, options);
  if (!rows.length) return null;
  const [begin, end] = choosePeriod(rows, options);
  const percent = time => Math.round(Math.max(0, Math.min(1, (time - begin) / (end - begin))) * 1000) / 10;
  const isShown = item => item.begin <= end && (item.end ?? item.begin) >= begin;
  const extent = item => ({left: percent(item.begin) + '%', right: 100 - percent(item.end) + '%'});
  const titleAt = item => `${formatClock(item.begin)} ${item.title}`;

  const drawRow = row => {
    // Marks at the same position cover each other, so only the latest mark is drawn.
    const marks = new Map(row.marks.filter(isShown).map(mark => [Math.round(percent(mark.begin)), mark]));
    const label = [...row.bands, ...row.absences, ...marks.values()].filter(isShown).slice(-5).map(titleAt).join('; ');
    return h(
      'li',
      {key: row.name},
      hostLink(row.name),
      h(
        'div.track',
        {role: 'img', 'aria-label': label || 'no changes'},
        row.bands
          .filter(isShown)
          .map(band =>
            h(
              'span.band',
              {class: band.tone, style: extent(band), title: titleAt(band)},
              h('span', band.text, isFailure(band.state) && ' failed', band.state === 'repaired' && ', repaired'),
            ),
          ),
        row.absences
          .filter(isShown)
          .map(absence =>
            h(
              'span.absence',
              {class: isFailure(absence.state) ? 'bad' : 'soft', style: extent(absence), title: titleAt(absence)},
              h('span', 'down'),
            ),
          ),
        [...marks].map(([x, mark]) => h('span.mark', {style: {left: x + '%'}, title: titleAt(mark)}, icon(mark.state))),
      ),
    );
  };

  const step = steps.find(step => (end - begin) / step < maxTicks) ?? (end - begin) / maxTicks,
    ticks = [];
  for (let time = Math.ceil(begin / step) * step; percent(time) < 96; time += step) {
    const text = new Date(time).toISOString(),
      isMidnight = time % day === 0;
    ticks.push(
      h(
        'span',
        {style: {left: percent(time) + '%'}},
        isMidnight ? text.slice(5, 10) : text.slice(11, step < minute ? 19 : 16),
      ),
    );
  }
  // In a large cluster, the hosts with trouble come first.
  const hasTrouble = row =>
    rows.length > maxRows &&
    [...row.bands, ...row.marks, ...row.absences].some(item => isShown(item) && isFailure(item.state));
  const troubled = new Set(rows.filter(hasTrouble));
  rows.sort((a, b) => troubled.has(b) - troubled.has(a) || compareText(a.name, b.name));
  return card(
    'timeline',
    'Timeline',
    h('span.soft', options.name && `${options.name}, `, 'until ', formatClock(end)),
    firstOf('timeline', rows, maxRows, some => [
      h('ol', some.map(drawRow)),
      h('div.axis', {'aria-hidden': 'true'}, ticks),
    ]),
  );
}
