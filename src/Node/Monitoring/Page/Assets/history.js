// What has happened: events, drills and requests.
import { h } from './dom.js';
import { sentence, time } from './format.js';
import { button, command, empty, names, status, trouble } from './parts.js';

const firstEvents = 10;
const firstDrills = 5;
const firstRequests = 5;
const verdictTones = { pass: 'good', fail: 'critical', inconclusive: 'warning' };

function missing(nodes, what) {
  return nodes.length > 0 && h('span', {}, `${what} of ${names(nodes)} may be missing.`);
}

function toggle(action, isAll, total, first) {
  return total > first && button(action, '', { class: 'more' }, isAll ? 'Show less' : `Show all ${total}`);
}

export function eventsView(feed, { showsAllEvents, onlySevere }) {
  if (!feed.data) {
    return trouble(feed);
  }

  const events = feed.data.events.filter(event => !onlySevere || event.severity !== 'note');
  return [
    trouble(feed),
    events.length === 0 ? empty(h('p', {}, 'None among the latest events. For older ones:'),
      command('qublk events --since 7d'))
      : h('ol', { class: 'card rows events' }, events.slice(0, showsAllEvents ? Infinity : firstEvents).map(
        event => record(event, status(event.severity, event.severity), sentence(event.text),
          event.by && h('span', { class: 'dim' }, ` (by ${event.by})`)))),
    h('p', { key: 'foot', class: 'aside' }, missing(feed.data.missing, 'Events'),
      toggle('events', showsAllEvents, events.length, firstEvents)),
  ];
}

export function requestsView(feed, { showsAllRequests }) {
  if (!feed.data) {
    return trouble(feed);
  }

  const { requests } = feed.data;
  return [
    trouble(feed),
    requests.length === 0 ? empty(h('p', {}, 'None among the latest records. For older ones:'),
      command('qublk events --since 7d'))
      : h('ol', { class: 'card rows events' }, requests.slice(0, showsAllRequests ? Infinity : firstRequests)
        .map(request => record(request, h('span', {}, request.by), h('code', {}, request.text)))),
    h('p', { key: 'foot', class: 'aside' }, missing(feed.data.missing, 'Requests'),
      toggle('requests', showsAllRequests, requests.length, firstRequests)),
  ];
}

function record({ node, seq, at }, label, ...text) {
  return h('li', { key: `${node} ${seq}` },
    h('time', { class: 'dim', datetime: new Date(at).toISOString() }, time(at)), label,
    h('span', { class: 'dim' }, node), h('p', {}, text));
}

export function drillsView(feed, { showsAllDrills }) {
  if (!feed.data) {
    return trouble(feed);
  }

  const { drills, unreached } = feed.data;
  return [
    trouble(feed),
    drills.length === 0 ? empty(h('p', {}, 'No reports. A drill proves that the cluster survives a fault:'),
      command('qublk drill list'))
      : h('ol', { class: 'card rows drills' },
        drills.slice(0, showsAllDrills ? Infinity : firstDrills).map(drill)),
    h('p', { key: 'foot', class: 'aside' }, missing(unreached, 'Reports'),
      toggle('drills', showsAllDrills, drills.length, firstDrills)),
  ];
}

function drill({ id, scenario, node, stage, verdict, steps }) {
  // A drill's name begins with its start in UTC.
  const began = new Date(id.replace(/^(....)(..)(..)-(..)(..)(..).*/, '$1-$2-$3T$4:$5:$6Z'));
  return h('li', { key: id },
    h('span', { class: 'dim' }, time(began)),
    verdict ? status(verdictTones[verdict], verdict)
      : stage === 'done' ? status('unknown', 'no verdict') : status('busy', stage),
    h('p', {}, scenario, node && ` on node ${node}`,
      !verdict && steps.length > 0 && h('span', { class: 'dim' }, `: ${steps.at(-1)}`)),
    verdict && h('a', { href: `drills/${encodeURIComponent(id)}` }, `Report ${id}`));
}
