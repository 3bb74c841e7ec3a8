// Describes elements, and changes the document only where it differs from the description. So focus,
// selection and scroll position outlive a refresh. A string can only become text here, never markup.

const svgTags = new Set(['svg', 'path']);
const keys = new WeakMap();

/** An element. The attribute "key" identifies it among its siblings. False and null are left out. */
export function h(tag, { key, ...attributes } = {}, ...children) {
  return { tag, key, attributes, children };
}

/** Makes the children of an element match their descriptions. */
export function show(parent, ...children) {
  const focused = document.activeElement;
  patchChildren(parent, children);

  // An element that was moved has lost the focus.
  if (focused !== document.activeElement && focused?.isConnected) {
    focused.focus({ preventScroll: true });
  }
}

function isAbsent(value) {
  return value === null || value === undefined || value === false;
}

function patchChildren(parent, children) {
  const old = new Map([...parent.childNodes].map(node => [keys.get(node) ?? node, node]));
  const counts = new Map();
  const nodes = children.flat(Infinity).filter(child => !isAbsent(child)).map(child => {
    const kind = `${child.tag ?? '#text'} ${child.key ?? ''}`;
    counts.set(kind, (counts.get(kind) ?? 0) + 1);
    const key = `${kind} ${counts.get(kind)}`;
    const node = old.get(key) ?? create(child);
    old.delete(key);
    keys.set(node, key);
    patch(node, child);
    return node;
  });
  old.forEach(node => node.remove());
  let next = parent.firstChild;
  for (const node of nodes) {
    if (node === next) {
      next = node.nextSibling;
    } else {
      parent.insertBefore(node, next);
    }
  }
}

function create({ tag }) {
  return tag === undefined ? document.createTextNode('')
    : svgTags.has(tag) ? document.createElementNS('http://www.w3.org/2000/svg', tag)
    : document.createElement(tag);
}

function patch(node, child) {
  if (child.tag === undefined) {
    if (node.textContent !== `${child}`) {
      node.textContent = child;
    }
    return;
  }

  for (const name of node.getAttributeNames().filter(name => isAbsent(child.attributes[name]))) {
    node.removeAttribute(name);
  }
  for (const [name, value] of Object.entries(child.attributes)) {
    if (!isAbsent(value) && node.getAttribute(name) !== `${value}`) {
      node.setAttribute(name, value);
    }
  }
  patchChildren(node, child.children);
}
