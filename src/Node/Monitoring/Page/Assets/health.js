// The first line: what is wrong now.
import { h } from './dom.js';
import { count } from './format.js';
import { noAnswer, troublesOf } from './nodes.js';
import { button, command, icon, names } from './parts.js';

const mostProblems = 6;
const words = { good: 'Healthy', warning: 'Warning', critical: 'Critical', unknown: 'Unknown' };

const need = (number, noun) => `${count(number, noun)} ${number === 1 ? 'needs' : 'need'}`;

/** The tone and its reason. The first that applies is the worst. */
function verdictOf(page, lost) {
  if (lost || !page?.cluster) {
    return ['unknown',
      lost ?? (page && (page.isNew ? 'this node belongs to no cluster yet' : 'this node is not running'))];
  }

  const { nodes, leader } = page.cluster;
  const silent = nodes.filter(node => !node.isReachable).map(node => node.name);
  const unwell = nodes.filter(node => troublesOf(node).some(([tone]) => tone !== 'note'));
  return [
    !leader && ['critical', 'the metadata has no leader'],
    page.critical > 0 && ['critical', `${need(page.critical, 'volume')} attention now`],
    silent.length > 0 && ['warning', `${names(silent)} ${silent.length === 1 ? 'does' : 'do'} not answer`],
    page.troubled > 0 && ['warning', `${need(page.troubled, 'volume')} attention`],
    unwell.length > 0 && ['warning', `${need(unwell.length, 'node')} attention`],
    ['good', 'every node answers, and no volume has a problem'],
  ].find(Boolean);
}

function nodeProblems(nodes) {
  const groups = new Map();
  for (const node of nodes) {
    for (const [, trouble] of troublesOf(node).filter(([tone]) => tone !== 'note')) {
      const text = trouble === noAnswer ? 'no answer' : trouble;
      groups.set(text, [...groups.get(text) ?? [], node.name]);
    }
  }
  return [...groups].map(([text, found]) => ({
    tone: 'warning', text, subject: names(found),
    line: found.length === 1 ? `qublk node show ${found[0]}` : 'qublk node list',
  }));
}

function volumeProblem({ problem, count: number, first }) {
  return {
    tone: problem.severity, text: problem.summary, filter: problem.filter,
    subject: number === 1 ? `volume ${first}` : count(number, 'volume'),
    line: number === 1 &&
      `qublk volume ${problem.filter.startsWith('backup:') ? 'show' : 'explain'} ${first}`,
  };
}

function problemView({ tone, subject, text, filter, line }) {
  const title = subject.charAt(0).toUpperCase() + subject.slice(1);
  return h('li', { key: text },
    h('p', {}, icon(tone), ' ',
      filter ? button('filter', filter, { class: 'link', title: 'Show in the table' }, title) : title,
      `: ${text}.`),
    command(line));
}

/** The page is the reply of data/cluster, and lost says why it is not current. */
export function healthView(page, lost, { showsAllProblems }) {
  const [tone, reason] = verdictOf(page, lost);
  const problems = tone === 'unknown' ? []
    : [...nodeProblems(page.cluster.nodes), ...page.problems.map(volumeProblem)]
      .sort((one, other) => (other.tone === 'critical') - (one.tone === 'critical'));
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
