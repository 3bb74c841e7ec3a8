// Small pieces that several sections use.
import { h } from './dom.js';
import { sentence } from './format.js';

const ring = 'M8 1.5a6.5 6.5 0 1 0 0 13a6.5 6.5 0 1 0 0-13z';

// Each tone has a shape of its own, so that none is told by its colour alone.
const shapes = {
  good: `${ring}M5.2 8.2l2 2l3.6-4.2`,
  warning: 'M8 1.8L1.2 13.8h13.6zM8 6.4v3.2M8 11.7v.1',
  critical: 'M5.3 1.5h5.4l3.8 3.8v5.4l-3.8 3.8H5.3l-3.8-3.8V5.3zM5.8 5.8l4.4 4.4M10.2 5.8l-4.4 4.4',
  busy: 'M13.5 6.5a5.7 5.7 0 0 0-10.7-.9M2.5 9.5a5.7 5.7 0 0 0 10.7.9M2.4 2.4v3.4h3.4M13.6 13.6v-3.4h-3.4',
  note: `${ring}M8 7.4v3.8M8 5v.1`,
  idle: `${ring}M5.3 8h5.4`,
  unknown: `${ring}M6.2 6.4a1.8 1.8 0 1 1 2.7 1.5c-.6.4-.9.7-.9 1.3M8 11.4v.1`,
};

export function icon(tone) {
  return h('svg', { class: `icon ${tone}`, viewBox: '0 0 16 16', 'aria-hidden': 'true' },
    h('path', { d: shapes[tone] }));
}

export function status(tone, text) {
  return h('span', { class: `status ${tone}` }, icon(tone), text);
}

export function command(line, runOn) {
  return line && h('p', { class: 'command' }, h('code', {}, line),
    button('copy', line, { class: 'copy', 'aria-label': `Copy: ${line}` }, 'Copy'),
    runOn && ` on node ${runOn}`);
}

/** A word of a command, quoted for the shell if it needs that. */
export function shellWord(text) {
  return /^[\w@%+=:,./-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`;
}

/** Text of the daemon, which puts commands in single quotes. */
export function prose(text) {
  return sentence(text).split(/'((?:qublk|systemctl|journalctl) [^']*)'/)
    .map((part, index) => index % 2 ? h('code', {}, part) : part);
}

/** A button whose click main.js carries out. */
export function button(action, value, attributes, ...children) {
  return h('button', { type: 'button', 'data-action': action, 'data-value': value, ...attributes }, children);
}

export function empty(...children) {
  return h('div', { key: 'empty', class: 'card empty' }, children);
}

/** Says that a section is not up to date. That the whole node is lost is said once, at the top. */
export function trouble(feed) {
  return feed.failure?.status > 0 &&
    h('p', { key: 'trouble', class: 'aside' }, status('warning', 'Not up to date'), ' ',
      prose(feed.failure.text));
}

export function names(nodes) {
  return nodes.length > 4 ? `${nodes.length} nodes`
    : `node${nodes.length > 1 ? 's' : ''} ${new Intl.ListFormat('en-GB').format(nodes)}`;
}
