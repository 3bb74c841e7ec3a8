// The first line: what is wrong now.
import { h } from './dom.js';
import { count } from './format.js';
import { button, command, icon } from './parts.js';

const mostProblems = 6;
const words = { good: 'Healthy', warning: 'Warning', critical: 'Critical', unknown: 'Unknown' };

/** The daemon gives the verdict, unless the page has no current news of it. */
function verdictOf(page, lost) {
  return !lost && page?.cluster ? page.cluster.health : {
    severity: 'unknown', problems: [],
    text: lost ?? (page && (page.isNew ? 'this node belongs to no cluster yet' : 'this node is not running')),
  };
}

function problemView({ severity, subject, text, filter, command: line, runOn }) {
  const title = subject.charAt(0).toUpperCase() + subject.slice(1);
  return h('li', { key: filter ?? `${subject} ${text}` },
    h('p', {}, icon(severity), ' ',
      filter ? button('filter', filter, { class: 'link', title: 'Show in the table' }, title) : title,
      `: ${text}.`),
    command(line, runOn));
}

/** The page is the reply of data/cluster, and lost says why it is not current. */
export function healthView(page, lost, { showsAllProblems }) {
  const { severity, text: reason, problems } = verdictOf(page, lost);
  const tone = severity === 'ok' ? 'good' : severity;
  return h('div', { class: `health ${tone}` },
    icon(tone),
    h('div', {},
      h('div', { 'aria-live': 'polite' },
        h('h1', {}, reason ? [h('strong', {}, words[tone]), `: ${reason}`] : 'Checking…')),
      problems.length > 0 &&
        h('ul', {}, problems.slice(0, showsAllProblems ? Infinity : mostProblems).map(problemView)),
      problems.length > mostProblems && button('problems', '', { class: 'link' },
        showsAllProblems ? 'Show less' : count(problems.length - mostProblems, 'more problem'))));
}
