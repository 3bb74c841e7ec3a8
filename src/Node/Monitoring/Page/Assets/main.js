// Connects the feeds, what the user has chosen, and the sections.
import { answerView, currentAnswer, lossOfContact, noticeView, sourceView } from './answer.js';
import { h, show } from './dom.js';
import { Feed, moment } from './feed.js';
import { healthView } from './health.js';
import { drillsView, eventsView, requestsView } from './history.js';
import { capacityView, nodeCounts, nodesView } from './nodes.js';
import { nearest, plotsView, windowOf } from './plots.js';
import { servicesView } from './services.js';
import { firstRows, mostRows, orders, volumeCounts, volumesView } from './volumes.js';

const byId = id => document.getElementById(id);

// The filter, the order and the plotted volume are in the address, so that a view can be passed on.
const address = new URLSearchParams(location.search);
const view = {
  filter: address.get('filter')?.slice(0, 200) ?? '', plotted: address.get('plot') ?? '', rows: firstRows,
  sort: orders.find(order => order === address.get('sort')) ?? 'health',
  opened: new Set(), minutes: 60, cursorMs: null, onlySevere: false,
  showsAllRisks: false, showsAllNodes: false, showsAllEvents: false, showsAllDrills: false,
  showsAllProblems: false, showsAllRequests: false,
};

let answering = new Set();
let lastLoss = null;

const feeds = {
  answer: new Feed({ path: () => 'data/answer', pauseMs: () => 2000, changed: showOverview }),
  cluster: new Feed({
    path: () =>
      `data/cluster?${new URLSearchParams({ filter: view.filter, rows: view.rows, sort: view.sort })}`,
    pauseMs: () => isMoving() ? 1000 : 2000,
    changed: takeCluster,
  }),
  load: new Feed({
    path: () => `data/load?${new URLSearchParams({ volume: view.plotted })}`, pauseMs: () => 5000,
    changed: showPlots,
  }),
  events: new Feed({ path: () => 'data/events', pauseMs: () => 3000, changed: showEvents }),
  drills: new Feed({ path: () => 'data/drills', pauseMs: () => 10000, changed: showDrills }),
};

function isMoving() {
  return feeds.cluster.data?.volumes.some(({ volume }) =>
    volume.replicas.some(one => one.stage === 'resyncing'));
}

function takeCluster() {
  const cluster = feeds.cluster.data?.cluster;
  const nodes = cluster?.nodes ?? [];
  const lost = nodes.find(node => !node.isReachable && answering.has(node.id));
  lastLoss = lost ? { node: lost.name, at: moment() } : lastLoss;
  answering = new Set(nodes.filter(node => node.isReachable).map(node => node.id));
  if (cluster) {
    [feeds.load, feeds.events, feeds.drills].filter(feed => !feed.isRunning).forEach(feed => feed.start());
  }

  byId('cluster').hidden = byId('links').hidden = !cluster;
  showOverview();
  showVolumes();
}

function showOverview() {
  const answer = currentAnswer(feeds, lastLoss);
  const cluster = feeds.cluster.data?.cluster;
  document.title = cluster ? `qublk status, node ${cluster.node}` : 'qublk status';
  show(byId('health'), healthView(feeds.cluster.data, lossOfContact(feeds), view));
  show(byId('answer'), answerView(answer, view));
  show(byId('source'), sourceView(feeds));
  show(byId('notice'), noticeView(feeds));
  byId('cluster').classList.toggle('stale', lossOfContact(feeds) !== null);
  if (cluster) {
    show(byId('capacity'), capacityView(feeds.cluster.data));
    show(byId('node-counts'), nodeCounts(cluster));
    show(byId('node-list'), nodesView(feeds.cluster.data, answer, view));
    byId('services').hidden = byId('services-link').hidden = !cluster.services;
    show(byId('service-list'), servicesView(cluster.services ?? []));
  }
}

function showVolumes() {
  const page = feeds.cluster.data;
  if (page?.cluster) {
    byId('volume-tools').hidden = byId('load').hidden = Object.keys(page.health).length === 0;
    show(byId('volume-counts'), volumeCounts(page, view));
    show(byId('volume-list'), volumesView(page, view));
    const names = new Set(['', view.plotted, ...page.volumes.map(({ volume }) => volume.name)].sort());
    show(byId('plotted'),
      [...names].map(name => h('option', { key: name, value: name }, name || 'All volumes')));

    // Only if it differs: setting it would disturb a list that is open.
    if (byId('plotted').value !== view.plotted) {
      byId('plotted').value = view.plotted;
    }
  }
}

function showPlots() {
  show(byId('plots'), plotsView(feeds.load, view));
}

function showEvents() {
  show(byId('event-list'), eventsView(feeds.events, view));
  show(byId('request-list'), requestsView(feeds.events, view));
}

function showDrills() {
  show(byId('drill-list'), drillsView(feeds.drills, view));
}

function remember() {
  const query = new URLSearchParams([
    ['filter', view.filter], ['sort', view.sort !== 'health' && view.sort], ['plot', view.plotted],
  ].filter(([, text]) => text));
  history.replaceState(null, '', `${location.pathname}${`${query}` && `?${query}`}`);
}

function filterBy(filter) {
  Object.assign(view, { filter, rows: firstRows });
  remember();
  feeds.cluster.start();
}

function plot(volume) {
  view.plotted = volume;
  remember();
  feeds.load.data = null;
  feeds.load.start();
  showVolumes();
  showPlots();
}

function pointAt(atMs) {
  view.cursorMs = atMs;
  showPlots();
}

const toggling = (choice, show) => () => {
  view[choice] = !view[choice];
  show();
};

const actions = {
  problems: toggling('showsAllProblems', showOverview),
  requests: toggling('showsAllRequests', showEvents),
  risks: toggling('showsAllRisks', showOverview),
  nodes: toggling('showsAllNodes', showOverview),
  events: toggling('showsAllEvents', showEvents),
  drills: toggling('showsAllDrills', showDrills),
  filter(filter, button) {
    byId('filter').value = filter;
    filterBy(filter);
    if (!button.closest('#volume-counts')) {
      byId('volumes-title').focus();
    }
  },
  sort(order) {
    view.sort = order;
    remember();
    feeds.cluster.start();
  },
  async copy(line, button) {
    // The selection shows what was copied, and is left for Ctrl+C if the browser refuses the clipboard.
    getSelection().selectAllChildren(button.previousSibling);
    await navigator.clipboard?.writeText(line).catch(() => {});
  },
  rows() {
    view.rows = Math.min(mostRows, view.rows * 2);
    feeds.cluster.start();
  },
  open(volume) {
    if (!view.opened.delete(volume)) {
      view.opened.add(volume);
    }
    showVolumes();
  },
  plot(volume) {
    plot(volume);
    byId('plots').focus();
  },
};

document.addEventListener('click', ({ target }) => {
  const button = target.closest('[data-action]');
  actions[button?.dataset.action]?.(button.dataset.value, button);
});
byId('filter').addEventListener('input', ({ target }) => filterBy(target.value));
byId('plotted').addEventListener('change', ({ target }) => plot(target.value));
byId('span').addEventListener('change', ({ target }) => {
  view.minutes = Number(target.value);
  showPlots();
});
byId('severe').addEventListener('change', ({ target }) => {
  view.onlySevere = target.checked;
  showEvents();
});
byId('plots').addEventListener('pointermove', ({ target, clientX }) => {
  const box = target.closest('.plot')?.querySelector('svg').getBoundingClientRect();
  const { beginMs, endMs } = windowOf(feeds.load.data, view.minutes);
  pointAt(box ? beginMs + (endMs - beginMs) * (clientX - box.left) / box.width : null);
});
byId('plots').addEventListener('pointerleave', () => pointAt(null));
byId('plots').addEventListener('blur', () => pointAt(null));
byId('plots').addEventListener('keydown', event => {
  const step = { ArrowLeft: -1, ArrowRight: 1 }[event.key];
  const { points, endMs } = windowOf(feeds.load.data, view.minutes);
  if (step && !event.altKey && points.length > 0) {
    const index = points.indexOf(nearest(points, view.cursorMs ?? endMs)) + step;
    pointAt(points[Math.max(0, index)]?.atMs ?? null);
    event.preventDefault();
  }
});

// A hidden page costs the cluster nothing. Its timers are slow, so it gives up its answer at once.
function followVisibility() {
  if (document.hidden) {
    Object.values(feeds).forEach(feed => feed.stop());
    feeds.answer.data = null;
  } else {
    feeds.answer.start();
    feeds.cluster.start();
  }
  showOverview();
}

document.addEventListener('visibilitychange', followVisibility);
byId('filter').value = view.filter;

// An answer also grows old while no reply arrives.
setInterval(() => document.hidden || showOverview(), 1000);
followVisibility();
