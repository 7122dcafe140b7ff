// This module draws one row for each host: the texts that it has run for one value, its failed events and its absences.

import {h} from './dom.js';
import {compareText, formatClock, second, titleOf} from './format.js';
import {card, firstOf, hostLink, icon, labelOf, toneOf} from './parts.js';

const maxRows = 10;
const tickDistance = 14; // in percent of the axis

const isFailure = state => state === 'failed' || state === 'repaired';
const isTrouble = state => isFailure(state) || ['bad', 'warn'].includes(toneOf(state));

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
    const isOfValue = change.kind === 'value' && change.name === name;
    if (isAboutValue && !isOfValue) continue;
    for (const run of change.runs ?? []) {
      const title = `${titleOf(change)}: ${labelOf(run.state).toLowerCase()}`;
      const item = {begin: Date.parse(run.begin), state: run.state, text: change.text, title};
      // Without a job, the host still has its previous text.
      if (isOfValue && !run.no_job) rows.get(run.node)?.bands.push(item);
      else if (isTrouble(run.state)) rows.get(run.node)?.marks.push(item);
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
            : value?.value === band.text
              ? 'good'
              : 'warn';
    });
  }
  return [...rows.values()].filter(
    row => row.bands.length || row.marks.length || (!isAboutValue && row.absences.length),
  );
}

const itemsOf = row => [...row.bands, ...row.marks, ...row.absences];

// choosePeriod returns the time of a change until its repair, or else the time from the oldest item until now.
function choosePeriod(rows, {since = 0, change}) {
  const now = Date.now(),
    margin = 2 * second;
  if (change) {
    const isOver = change.state !== 'failed' && change.state !== 'running';
    const ends = change.runs.map(run => Date.parse(run.repaired_at ?? run.end ?? run.begin));
    return [Date.parse(change.time) - 5 * margin, isOver ? Math.min(now, Math.max(...ends) + 5 * margin) : now];
  }
  const times = rows.flatMap(itemsOf).map(item => item.begin);
  const oldest = times.filter(time => time >= since).reduce((a, b) => Math.min(a, b), Infinity);
  // The clock of a host may be ahead of the clock of the browser.
  return [oldest < Infinity ? oldest : since, times.reduce((a, b) => Math.max(a, b + margin), now)];
}

// newAxis returns the position of each time in percent, and the times that get a label. The distance between two
// neighbours is the logarithm of their pause. An outage of minutes thus stays readable after a quiet night.
function newAxis(times) {
  const points = [...new Set(times)].sort((a, b) => a - b).map(time => ({time, pause: Infinity, x: 0}));
  for (let i = 1; i < points.length; i++) {
    points[i].pause = points[i].time - points[i - 1].time;
    points[i].x = points[i - 1].x + Math.log1p(points[i].pause / second);
  }
  const positions = new Map(points.map(p => [p.time, Math.round((p.x / points.at(-1).x) * 1000) / 10]));
  const ticks = [points[0].time, points.at(-1).time];
  for (const {time} of points.toSorted((a, b) => b.pause - a.pause)) {
    const isEdge = tick => positions.get(tick) % 100 === 0; // these labels are not centered
    const isFar = tick =>
      Math.abs(positions.get(tick) - positions.get(time)) >= tickDistance * (isEdge(tick) ? 1.4 : 1);
    if (ticks.every(isFar)) ticks.push(time);
  }
  return {positions, ticks: ticks.sort((a, b) => a - b)};
}

function drawRows(rows, begin, end) {
  const clamp = time => Math.max(begin, Math.min(end, time));
  const times = rows
    .flatMap(itemsOf)
    .flatMap(item => [item.begin, item.end ?? item.begin])
    .map(clamp);
  const {positions, ticks} = newAxis([begin, end, ...times]);
  const percent = time => positions.get(clamp(time));
  const titleOfItem = item => `${formatClock(item.begin)} ${item.title}`;
  const place = item => ({
    title: titleOfItem(item),
    style: {left: percent(item.begin) + '%', right: item.end ? 100 - percent(item.end) + '%' : ''},
  });
  const drawBand = band =>
    h(
      'span.band',
      {class: band.tone + (band.state === 'repaired' ? ' over' : ''), ...place(band)},
      h('span', band.text, isFailure(band.state) && ' failed', band.state === 'repaired' && ', repaired'),
    );
  const drawAbsence = absence =>
    h('span.absence', {class: isFailure(absence.state) ? 'bad' : 'soft', ...place(absence)}, h('span', 'down'));
  const drawRow = row => {
    // Marks at the same position cover each other, so only the latest mark is drawn.
    const marks = new Map(row.marks.map(mark => [Math.round(percent(mark.begin)), mark]));
    const label = itemsOf(row).slice(-5).map(titleOfItem).join('; ');
    return h(
      'li',
      {key: row.name},
      hostLink(row.name),
      h(
        'div.track',
        {role: 'img', 'aria-label': label},
        row.bands.map(drawBand),
        row.absences.map(drawAbsence),
        [...marks.values()].map(mark => h('span.mark', place(mark), icon(mark.state))),
      ),
    );
  };
  const drawTick = time => h('span', {style: {left: percent(time) + '%'}}, formatClock(time).replace(/^\d{4}-/, ''));
  return [h('ol', rows.map(drawRow)), h('div.axis', {'aria-hidden': 'true'}, ticks.map(drawTick))];
}

// timelineCard returns the timeline, or null without a release. options.name selects the value for the bands.
export function timelineCard(view, options) {
  const rows = listRows(view, options);
  if (!options.name || !rows.length) return null;
  const [begin, end] = choosePeriod(rows, options);
  for (const row of rows) {
    for (const list of ['bands', 'marks', 'absences']) {
      row[list] = row[list].filter(item => item.begin <= end && (item.end ?? item.begin + 1) > begin);
    }
    // In a large cluster, the hosts with trouble come first.
    row.isFirst = rows.length > maxRows && itemsOf(row).some(item => isTrouble(item.state));
  }
  rows.sort((a, b) => b.isFirst - a.isFirst || compareText(a.name, b.name));
  const aside = h('span.soft', `${options.name} · long pauses are shortened`);
  return card(
    'timeline',
    'Timeline',
    aside,
    firstOf('timeline', rows, maxRows, some => drawRows(some, begin, end)),
  );
}
