// This module holds the address of the present view, and the calls to `secgossip ui`.

// The key arrives in the URL, and is stored only for this tab.
const givenKey = new URLSearchParams(location.search).get('key');
if (givenKey) {
  sessionStorage.setItem('key', givenKey);
  history.replaceState(null, '', '/' + location.hash);
}

// call returns the JSON answer for a path. It throws an error with the reason.
export async function call(path, options) {
  const headers = {'Secgossip-Key': sessionStorage.getItem('key') ?? ''};
  const answer = await fetch(path, {...options, headers}).catch(() => {
    throw new Error('secgossip ui is not answering. Start it again, and open the URL that it prints');
  });
  if (!answer.ok) throw new Error((await answer.text()).trim());
  return answer.json();
}

// redraw asks main.js to show the present view again.
export const redraw = () => dispatchEvent(new Event('redraw'));

// addressOf returns the address of a view, as in #/hosts/web-1.
export const addressOf = (...parts) => '#/' + parts.map(encodeURIComponent).join('/');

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
