'use strict';

// Data from the network is always inserted as text, never as HTML.
const $ = id => document.getElementById(id);

function element(name, attributes = {}, ...children) {
  const made = ['svg', 'g', 'circle', 'rect', 'text', 'title'].includes(name)
    ? document.createElementNS('http://www.w3.org/2000/svg', name) : document.createElement(name);
  for (const [key, value] of Object.entries(attributes)) made.setAttribute(key, value);
  made.append(...children);
  return made;
}

// show updates parent to contain one child per item, in order. It reuses the child of an unchanged item,
// so that the child keeps its focus.
function show(parent, items, key, make) {
  const before = new Map([...parent.children].map(child => [child.dataset.key, child]));
  const after = items.map(item => {
    const name = String(key(item)), text = JSON.stringify(item);
    let child = before.get(name);
    if (!child || child.dataset.item !== text) {
      const focused = child && child.contains(document.activeElement);
      const made = make(item);
      made.dataset.key = name;
      made.dataset.item = text;
      if (child) child.replaceWith(made);
      if (focused) (made.matches('[tabindex]') ? made : made.querySelector('[tabindex], button'))?.focus();
      child = made;
    }
    before.delete(name);
    return child;
  });
  for (const gone of before.values()) gone.remove();
  after.forEach((child, i) => { if (parent.children[i] !== child) parent.insertBefore(child, parent.children[i] ?? null); });
}

// showFirst shows the first items, and a button that shows more.
const limits = {failed: 8, timeline: 8, failing: 4, members: 50, events: 20};
function showFirst(id, items, key, make) {
  show($(id), items.slice(0, limits[id]), key, make);
  $('more-' + id).hidden = items.length <= limits[id];
}
for (const id of Object.keys(limits)) {
  $('more-' + id).addEventListener('click', () => { limits[id] *= 2; showAll(); });
}

// withCode formats text between backticks as code.
function withCode(text) {
  const parts = text.split('`');
  return parts.length % 2 ? parts.map((part, i) => i % 2 ? element('code', {}, part) : part) : [text];
}

// All times are in UTC. The date is omitted for today.
const date = text => text.startsWith('0001') || text.startsWith('1970') ? '–' : text.slice(0, 10);
const clock = text => {
  const at = new Date(text).toISOString(), today = new Date().toISOString();
  return (date(at) === date(today) ? '' : date(at) + ' ') + at.slice(11, 19);
};
const count = n => n.toLocaleString('en');
const live = m => ['alive', 'suspect', 'leaving'].includes(m.status);
const addressOf = m => m.addr && (m.addr.includes(':') ? `[${m.addr}]` : m.addr) + ':' + m.port;
const milliseconds = s => s === null || s === undefined ? '–' : (s * 1000).toFixed(1) + ' ms';
const tagsOf = m => Object.entries(m.tags).map(([k, v]) => k + '=' + v).sort().join(', ');
const pathOf = m => m.path && m.path !== 'udp' ? ` (${m.path})` : '';

let view, chosen = '';

// statusCell shows a member's status and, below it, since when the member is absent.
function statusCell(m) {
  const [status, since] = m.presence.split(/ since (?=\d)/);
  const style = m.status === 'failed' || m.status === 'suspect' || m.flapping ? 'bad' : live(m) ? 'good' : 'soft';
  return element('td', {class: 'status ' + style}, status, ...since ? [element('div', {class: 'since'}, 'since ' + since)] : []);
}

// Each column has a heading, a sort key and a cell. Members arrive sorted by status, with problems first.
const columns = [
  ['Name', m => m.name, m => element('th', {scope: 'row'}, m.name + (m.keeper ? ' (keeper)' : ''))],
  ['Status', null, statusCell],
  ['Address', addressOf, m => element('td', {}, addressOf(m))],
  ['Round trip', m => m.rtt_s ?? Infinity, m => element('td', {}, milliseconds(m.rtt_s) + pathOf(m))],
  ['Version', m => m.release ?? '', m => element('td', {}, m.release || '–')],
  ['Epoch', m => m.epoch, m => element('td', {}, String(m.epoch))],
  ['Certificate ends', m => m.until, m => element('td', m.overdue ? {class: 'bad'} : {}, date(m.until) + (m.overdue ? ' (overdue)' : ''))],
  ['Tags', tagsOf, m => element('td', {}, element('div', {class: 'tags'}, tagsOf(m)))],
];
let sorted = 'Status', direction = 1;
const order = new Intl.Collator('en', {numeric: true}).compare; // web-2 before web-10

for (const [title] of columns) {
  const button = element('button', {type: 'button'}, title);
  button.addEventListener('click', () => {
    [sorted, direction] = [title, sorted === title ? -direction : 1];
    showMembers();
  });
  $('columns').append(element('th', {scope: 'col'}, button));
}
$('search').addEventListener('input', () => showMembers());

// matching returns the members that match every search word, in the chosen order.
function matching() {
  const words = $('search').value.toLowerCase().split(/\s+/);
  const found = view.members.filter(m => {
    const text = [m.name, m.keeper ? 'keeper' : '', m.presence, addressOf(m), m.path, m.release, tagsOf(m)].join(' ').toLowerCase();
    return words.every(word => text.includes(word));
  });
  const by = columns.find(([title]) => title === sorted)[1];
  if (by) {
    const keys = new Map(found.map(m => [m, by(m)]));
    const compare = (a, b) => typeof a === 'number' ? (a > b) - (a < b) : order(a, b);
    return found.sort((a, b) => direction * compare(keys.get(a), keys.get(b)));
  }
  return direction < 0 ? found.reverse() : found;
}

function showMembers() {
  for (const heading of $('columns').children) {
    if (heading.textContent === sorted) heading.setAttribute('aria-sort', direction > 0 ? 'ascending' : 'descending');
    else heading.removeAttribute('aria-sort');
  }
  const found = matching();
  $('found').textContent = (found.length < view.members.length ? count(found.length) + ' of ' : '') + count(view.members.length) + ' members';
  showFirst('members', found, m => m.name, m => element('tr', {}, ...columns.map(([, , cell]) => cell(m))));
}

// distance estimates the round-trip time between two members from their coordinates.
function distance(a, b) {
  if (a === b || !a.place || !b.place) return null;
  return Math.hypot(...a.place.vector.map((x, i) => x - b.place.vector[i])) + a.place.height + b.place.height;
}

// The map appears only if members are further apart than this, in seconds. Within one region, it is useless.
const farApart = 0.02;

// groupsOnMap groups the members that would overlap on the map.
function groupsOnMap() {
  const there = view.members.filter(m => live(m) && m.place);
  const span = axis => {
    const all = there.map(m => m.place[axis]);
    const low = all.reduce((a, b) => Math.min(a, b), Infinity), high = all.reduce((a, b) => Math.max(a, b), -Infinity);
    return {middle: (low + high) / 2, wide: high - low};
  };
  const x = span('x'), y = span('y'), groups = [];
  if (!(x.wide > farApart)) return groups;
  const scale = Math.min(480 / x.wide, 130 / y.wide); // one scale for both axes preserves distances
  for (const m of there) {
    const at = [270 + (m.place.x - x.middle) * scale, 80 + (m.place.y - y.middle) * scale];
    const near = groups.find(g => Math.abs(g.at[0] - at[0]) < 90 && Math.abs(g.at[1] - at[1]) < 12);
    if (near) near.more++;
    else groups.push({name: m.name, at, more: 0, status: m.status});
  }
  return groups;
}

const groupName = g => g.name + (g.more ? ` and ${count(g.more)} more` : '');

function showMap() {
  const groups = groupsOnMap();
  $('map').closest('section').hidden = !groups.length;
  show($('map'), groups, g => g.name, g => {
    const at = `translate(${g.at.map(Math.round).join(' ')})`;
    const point = element('g', {transform: at, class: g.more ? '' : g.status, role: 'button', tabindex: 0, 'aria-label': groupName(g), 'aria-pressed': g.name === chosen},
      element('circle', {r: 4 + Math.min(4, Math.log10(1 + g.more) * 2)}), element('text', {x: 11, y: 3}, groupName(g)));
    const choose = () => { chosen = chosen === g.name ? '' : g.name; showNear(groupsOnMap()); };
    point.addEventListener('click', choose);
    point.addEventListener('keydown', event => {
      if (event.key === 'Enter' || event.key === ' ') { event.preventDefault(); choose(); }
    });
    return point;
  });
  showNear(groups);
}

function showNear(groups) {
  for (const point of $('map').children) point.setAttribute('aria-pressed', point.dataset.key === chosen);
  const member = name => view.members.find(m => m.name === name), from = groups.find(g => g.name === chosen);
  $('near').textContent = !from ? '' : 'From ' + groupName(from) + ': ' + groups.filter(g => g !== from)
    .map(g => [distance(member(from.name), member(g.name)), groupName(g)]).sort(([a], [b]) => a - b)
    .map(([far, name]) => name + ' ' + milliseconds(far)).join(', ');
}

// showFailing shows the output of failed handlers until they succeed again.
function showFailing() {
  const runs = view.failing ?? [];
  $('failing').closest('section').hidden = !runs.length;
  showFirst('failing', runs, r => r.nodes[0] + r.event + r.begin, r => {
    const item = element('li', {}, element('strong', {}, r.nodes.join(', ')), ` ${r.event}, `, element('span', {class: 'bad'}, r.result), ' ',
      element('time', {datetime: r.begin}, clock(r.begin) + ' UTC'));
    if (r.output) item.append(element('pre', {tabindex: 0, 'aria-label': 'Output on ' + r.nodes[0]}, r.output));
    for (const note of r.notes ?? []) item.append(element('p', {}, ...withCode(note)));
    return item;
  });
}

function showAll() {
  const h = view.health, problems = (h.warnings ?? []).concat((h.advice ?? []).map(a => ({...a, advice: true})));
  $('cluster').textContent = document.title = h.cluster || 'secgossip';
  const members = Object.entries(h.members ?? {}).filter(([, n]) => n).map(([status, n]) => count(n) + ' ' + status).join(', ');
  $('summary').textContent = view.problem ? 'No answer from the agent: ' + view.problem
    : `As ${h.node} sees it: ${members}. Gossip key ${h.epoch}, ${Math.round(h.age_s / 60)} min old. ${problems.length ? '' : 'No problems now.'}`;
  $('summary').className = view.problem ? 'bad' : '';
  show($('problems'), problems, p => p.what, p =>
    element('li', p.advice ? {class: 'advice'} : {}, element('strong', {}, ...withCode(p.what)), element('br'), ...withCode(p.next)));
  showFailing();
  showMembers();
  showHistory();
  showMap();
  show($('authorities'), view.authorities, a => a.class + a.name + a.until, a => element('tr', {},
    element('th', {scope: 'row'}, a.name), element('td', {}, a.class), element('td', a.overdue ? {class: 'bad'} : {}, date(a.until))));
  show($('refused'), view.refused, line => line, line => element('li', {}, line));
  $('fire').hidden = !view.may.includes('event');
}

// The key arrives in the URL, and is stored only for this tab.
const given = new URLSearchParams(location.search).get('key');
if (given) {
  sessionStorage.setItem('key', given);
  history.replaceState(null, '', '/');
}
const ask = (path, options) => fetch(path, {...options, headers: {'Secgossip-Key': sessionStorage.getItem('key') ?? ''}});

$('fire').addEventListener('submit', async event => {
  event.preventDefault();
  const form = event.target, output = form.querySelector('output'), button = form.querySelector('button');
  button.disabled = true;
  try {
    const answer = await (await ask('do/event', {method: 'POST', body: JSON.stringify(Object.fromEntries(new FormData(form)))})).json();
    output.textContent = answer.error ?? answer.result;
    output.className = answer.error ? 'bad' : 'good';
  } catch (error) {
    output.textContent = String(error);
  }
  button.disabled = false;
  button.focus();
});

let latest;
async function look() {
  try {
    const answer = await ask('view'), text = await answer.text();
    if (!answer.ok) throw new Error(text);
    if (text !== latest) {
      view = JSON.parse(text);
      showAll();
    }
    latest = text;
  } catch (error) {
    latest = '';
    $('summary').textContent = 'secgossip ui does not answer: ' + error.message;
    $('summary').className = 'bad';
  }
  setTimeout(look, document.hidden ? 5000 : 1000);
}
look();
