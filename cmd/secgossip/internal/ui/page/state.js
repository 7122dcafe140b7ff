// This module holds the address of the present view, and the calls to `secgossip ui`.

import {second} from './format.js';

// The key arrives in the URL, and is stored only for this tab.
const givenKey = new URLSearchParams(location.search).get('key');
if (givenKey) {
  sessionStorage.setItem('key', givenKey);
  history.replaceState(null, '', '/' + location.hash);
}

const callTime = 60 * second,
  maxAnswers = 32;

export const silence =
  'the console is not answering. If secgossip ui has exited, start it again and open the URL that it prints';

// call returns the JSON answer for a path. It throws an error with the reason.
export async function call(path, options) {
  const headers = {'Secgossip-Key': sessionStorage.getItem('key') ?? ''};
  let answer, text;
  try {
    answer = await fetch(path, {...options, headers, signal: AbortSignal.timeout(callTime)});
    text = await answer.text();
  } catch {
    throw new Error(silence);
  }
  if (!answer.ok) throw new Error(text.trim());
  return JSON.parse(text);
}

const answers = new Map(); // by path

// activePause is the pause for data with an unfinished run.
export const activePause = 2 * second;
const idlePause = 60 * second;

// triggerOf returns a text that changes if the hosts may have new records.
const triggerOf = view =>
  JSON.stringify([
    view.changes.slice(0, 20).map(change => change.id + change.result),
    view.hosts.map(host => host.status),
    view.problems.map(problem => problem.what),
    view.values.map(value => value.set_at + value.result),
    view.key.epoch,
  ]);

// read returns the latest answer for a path. It has data, an error, or neither before the first answer. After an error,
// it keeps its previous data. read asks again soon if the view has changed, and then less and less often. findPause may
// return a shorter pause for the data.
export function read(view, path, parameters, findPause = () => idlePause) {
  path += '?' + new URLSearchParams(parameters);
  const answer = answers.get(path) ?? {askedAt: -Infinity};
  answers.delete(path); // the oldest entry is then the entry that was not shown for the longest time
  answers.set(path, answer);
  if (answers.size > maxAnswers) answers.delete(answers.keys().next().value);
  const trigger = triggerOf(view);
  if (trigger !== answer.trigger || answer.error) Object.assign(answer, {trigger, changedAt: performance.now()});
  const longest = (answer.data && findPause(answer.data)) || idlePause;
  const pause = Math.max(activePause, Math.min(longest, answer.askedAt - answer.changedAt));
  if (!answer.isPending && !document.hidden && !view.failure && performance.now() - answer.askedAt >= pause) {
    answer.isPending = true;
    call(path)
      .then(
        data => ({data: data ?? [], error: ''}),
        error => ({error: error.message}),
      )
      .then(result => {
        Object.assign(answer, result, {isPending: false, askedAt: performance.now()});
        redraw();
      });
  }
  return answer;
}

// expireAnswers makes read ask again, because an answer from an earlier visit may be outdated.
export const expireAnswers = () => answers.forEach(answer => (answer.askedAt = -Infinity));

// doubtOf returns the reason why an answer is missing or incomplete. The alert of the page explains a lost agent.
export function doubtOf(view, {data, error}) {
  if (view.failure) return !data && 'unknown until the agent answers';
  return error || (data ? data.note : 'asking the cluster …');
}

// redraw asks main.js to show the present view again.
export const redraw = () => dispatchEvent(new Event('redraw'));

// addressOf returns the address of a view, as in #/hosts/web-1.
export const addressOf = (...parts) => '#/' + parts.map(encodeURIComponent).join('/');

// addressOfRun returns the address of a run's event, with the output of its job on its host.
export const addressOfRun = run =>
  addressOf('changes', run.id) + '?' + new URLSearchParams({name: run.event, output: run.node, job: run.job});

// readAddress returns the parts and the options of the present address.
export function readAddress() {
  const [path, query] = location.hash.slice(2).split('?');
  const options = new URLSearchParams(query);
  try {
    return {parts: path.split('/').map(decodeURIComponent), options};
  } catch {
    return {parts: [path], options}; // a broken escape names no view
  }
}

export const getOption = name => readAddress().options.get(name) ?? '';

// setOption stores a search, an order or a limit in the address, so that a reload and the back button restore it.
export function setOption(name, value) {
  const {parts, options} = readAddress();
  if (value) options.set(name, value);
  else options.delete(name);
  history.replaceState(history.state, '', addressOf(...parts) + (options.size ? '?' + options : ''));
  redraw();
}
