// This module builds elements and updates the page. Data is always inserted as text, never as HTML.

const svgNames = new Set(['svg', 'g', 'circle', 'path', 'text']);

// h returns an element. The selector is a name with classes, as in 'span.badge.failed'. An optional object holds the
// attributes; on holds listeners, style holds CSS properties, and key identifies a row. Children that are false,
// null or undefined are skipped.
export function h(selector, ...children) {
  const [name, ...classes] = selector.split('.');
  const made = svgNames.has(name)
    ? document.createElementNS('http://www.w3.org/2000/svg', name)
    : document.createElement(name);
  const {on, style, key, ...attributes} = children[0]?.constructor === Object ? children.shift() : {};
  attributes.class = [...classes, attributes.class].join(' ').trim() || null;
  for (const [attribute, value] of Object.entries(attributes)) {
    if (isShown(value)) made.setAttribute(attribute, value === true ? '' : value);
  }
  if (style) Object.assign(made.style, style); // the content security policy forbids the attribute
  made.rowKey = key;
  setListeners(made, on);
  for (const child of children.flat(Infinity).filter(isShown)) made.append(child);
  return made;
}

const isShown = value => value !== false && value !== null && value !== undefined;

function setListeners(element, listeners) {
  element.listeners = listeners;
  for (const [type, listener] of Object.entries(listeners ?? {})) element['on' + type] = listener;
}

// update changes the children of parent to equal content. It keeps the existing elements where possible, so that the
// focus, the selection, typed text and scroll positions stay.
export function update(parent, content) {
  const focused = document.activeElement;
  updateChildren(parent, h('div', [content]));
  if (focused !== document.activeElement && focused?.isConnected) focused.focus({preventScroll: true});
}

function updateChildren(parent, wanted) {
  const identify = node => [node.nodeName, node.rowKey ?? node.classList?.[0]].join();
  const unused = new Map();
  for (const child of parent.childNodes) unused.set(identify(child), [...(unused.get(identify(child)) ?? []), child]);
  const children = [...wanted.childNodes].map(fresh => {
    const existing = unused.get(identify(fresh))?.shift();
    if (existing) updateNode(existing, fresh);
    return existing ?? fresh;
  });
  for (const child of [...unused.values()].flat()) child.remove();
  children.forEach((child, i) => {
    if (parent.childNodes[i] !== child) parent.insertBefore(child, parent.childNodes[i] ?? null);
  });
}

function updateNode(node, fresh) {
  if (node.nodeType === Node.TEXT_NODE) {
    if (node.data !== fresh.data) node.data = fresh.data;
    return;
  }
  for (const name of new Set([...node.getAttributeNames(), ...fresh.getAttributeNames()])) {
    const value = fresh.getAttribute(name);
    if (name === 'open' || value === node.getAttribute(name)) continue; // the user opens and closes details
    if (name === 'style') node.style.cssText = fresh.style.cssText;
    else if (value === null) node.removeAttribute(name);
    else node.setAttribute(name, value);
  }
  setListeners(node, fresh.listeners);
  updateChildren(node, fresh);
}
