// The forecast, and what the page says about its own connection.
import { h } from './dom.js';
import { ageMs } from './feed.js';
import { count, time } from './format.js';
import { button, command, icon, prose, status } from './parts.js';

// An answer is at most 1.5 s old when it is fetched, and is fetched every 2 s.
const freshMs = 10000;

// A forecast is never red: nothing of it has happened.
const verdicts = {
  yes: ['good', 'yes'], takeover: ['note', 'yes', 'but'], no: ['warning', 'no', 'because'],
  unknown: ['unknown', 'unknown', 'because'],
};

/** Why the page has no current view of the cluster, as a clause; null if it has one. */
export function lossOfContact({ cluster, answer }) {
  const node = cluster.data?.cluster ? `node ${cluster.data.cluster.node}` : 'its daemon';
  const failure = cluster.failure ?? answer.failure;
  return failure?.status === 401 ? 'the login has ended'
    : failure?.status > 0 ? `${node} reports an error: ${failure.text}`
    : failure ? `this page cannot reach ${node}`
    : cluster.asOf && ageMs(cluster.asOf) > freshMs ? `this page has no news from ${node}` : null;
}

/** The answer that may be shown now. Only a fresh one counts, and a yes must be newer than the last loss. */
export function currentAnswer(feeds, lastLoss) {
  const { data, asOf } = feeds.answer;
  const unknown = because => ({ word: 'unknown', because, remarks: [], risks: [], nodes: [] });
  const lost = lossOfContact(feeds);
  return lost ? unknown(lost)
    : !data ? unknown(null)
    : ageMs(asOf) > freshMs ? unknown('the last answer is too old')
    : ['yes', 'takeover'].includes(data.word) && lastLoss && asOf.steady < lastLoss.at.steady
      ? unknown(`node ${lastLoss.node} has just stopped answering`) : data;
}

export function answerView({ word, because, remarks, risks, stopping }, { showsAllRisks }) {
  const [tone, verdict, conjunction] = verdicts[word] ?? verdicts.unknown;
  return [
    h('h2', { class: tone }, icon(tone), ' Any one node may be lost: ',
      h('strong', {}, word === 'unknown' && !because ? 'checking…' : verdict),
      because && h('span', {}, `, ${conjunction} ${because}`)),
    showsAllRisks && risks.length > 0 && h('ul', {}, risks.map(
      risk => h('li', { key: risk.volume }, h('p', {}, prose(risk.text)), command(risk.command)))),
    showsAllRisks && stopping > risks.length && h('p', { key: 'rest' },
      prose(`'qublk drill plan' lists ${count(stopping - risks.length, 'more volume')}`)),
    remarks.map(remark => h('p', { class: 'dim' }, prose(remark))),
    risks.length > 0 && button('risks', '', { class: 'link', 'aria-expanded': `${showsAllRisks}` },
      showsAllRisks ? 'Show less' : 'Show why'),
  ];
}

export function sourceView(feeds) {
  const { data, asOf } = feeds.cluster;
  const cluster = data?.cluster;
  return [
    h('b', {}, 'qublk'),
    cluster && h('span', {}, `cluster ${cluster.cluster.slice(0, 8)}, seen from node ${cluster.node}`),
    asOf && (lossOfContact(feeds) ? status('warning', `as of ${time(asOf.wall)}`)
      : h('span', {}, `live, ${time(asOf.wall)}`)),
  ];
}

export function noticeView(feeds) {
  const { data, asOf, failure } = feeds.cluster;
  if (lossOfContact(feeds)) {
    return h('p', { class: 'notice' }, icon('warning'), h('span', {},
      data?.cluster && `What follows is from ${time(asOf.wall)} and may be wrong by now. `,
      failure?.status === 401 ? h('a', { href: '.' }, 'Log in again')
        : 'The page keeps trying. The page of any other node shows the same cluster.'));
  }

  return data && !data.cluster && h('section', { class: 'card empty' }, data.isNew
    ? [
      h('h2', {}, 'This daemon belongs to no cluster yet'),
      h('p', {}, 'Create one on this host:'), command('qublk node init --address HOST'),
      h('p', {}, 'Or join one, with a token from ', h('code', {}, 'qublk token create'), ':'),
      command('qublk node join - --address HOST'),
    ]
    : [
      h('h2', {}, 'This node is starting, or has failed to start'),
      h('p', {}, 'If it stays so, read its log:'), command('journalctl -u qublk'),
    ]);
}
