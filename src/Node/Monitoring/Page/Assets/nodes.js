import { h } from './dom.js';
import { bytes, count } from './format.js';
import { button, icon, names, prose, status } from './parts.js';

// With more nodes than this, those without trouble shrink to tiles.
const mostCards = 8;

/** The disks of a node that has more than its data directory. */
const addedDisks = ({ disks }) => (disks?.some(disk => disk.name !== 'data') ? disks : []);

/** What is wrong with a node, most severe first. */
const troublesOf = node => node.troubles.map(({ severity, text }) => [severity, text]);

export function nodeCounts({ nodes, leader }) {
  const silent = nodes.filter(node => !node.isReachable).length;
  return [
    status('good', `${nodes.length - silent} up`),
    silent > 0 && status('critical', `${silent} not answering`),
    !leader && status('warning', 'no metadata leader'),
  ];
}

/** Counts only the disks of nodes that answer, and says so. */
export function capacityView({ cluster, sizeBytes, usedBytes, unmeasured }) {
  const stores = cluster.nodes.filter(node => !node.isWitness);
  const silent = stores.filter(node => !node.isReachable).map(node => node.name);
  const sum = key => stores.reduce((total, node) => total + (node[key] ?? 0), 0);
  const [total, free] = [sum('totalBytes'), sum('freeBytes')];
  return [
    h('h2', {}, 'Disks: ',
      total > 0 ? [h('strong', {}, `${bytes(free)} free`), ` of ${bytes(total)}`] : 'unknown'),
    total > 0 && h('progress', { max: total, value: total - free, 'aria-label': 'Used space of all disks' }),
    h('p', { class: 'dim' },
      sizeBytes > 0 && `Volumes use ${unmeasured > 0 ? 'at least ' : ''}${bytes(usedBytes)} of their ` +
        `${bytes(sizeBytes)}. All replicas may grow by ${bytes(sum('promisedBytes'))}. `,
      silent.length > 0 && `The disks of ${names(silent)} are not counted.`),
  ];
}

export function nodesView({ cluster, troubles }, answer, { showsAllNodes }) {
  const nodes = cluster.nodes.map(node => ({ ...node, troubles: troubles[node.id] }));
  const rank = node => ({ critical: 0, warning: 1, note: 2 })[troublesOf(node)[0]?.[0]] ?? 3;
  const isLarge = nodes.length > mostCards;
  const sorted = isLarge ? [...nodes].sort((one, other) => rank(one) - rank(other)) : nodes;
  const cards = !isLarge || showsAllNodes ? sorted
    : sorted.filter(node => rank(node) < 3).slice(0, mostCards);
  const tiles = sorted.slice(cards.length);
  const losses = new Map(answer.nodes.map(loss => [loss.node, loss]));
  return [
    cards.length > 0 &&
      h('ul', { key: 'cards', class: 'nodes' }, cards.map(node => card(node, losses.get(node.name)))),
    tiles.length > 0 && h('ul', { key: 'tiles', class: 'tiles' }, tiles.map(tile)),
    isLarge && button('nodes', '', { class: 'more' },
      showsAllNodes ? 'Show less' : 'Show details of all nodes'),
  ];
}

function tile(node) {
  const [tone, text] = troublesOf(node)[0] ?? ['good', 'up'];
  return h('li', { key: node.id }, button('filter', `node:${node.name}`,
    { class: 'card', 'aria-label': `${node.name}, ${text}: show its volumes` }, icon(tone), node.name));
}

function card(node, loss) {
  const troubles = troublesOf(node);
  const [tone, text] = troubles[0] ?? ['good', 'up'];
  const roles = [node.isWitness && 'witness',
    node.isLeader ? 'metadata leader' : node.isVoter && 'metadata voter'];
  return h('li', { key: node.id, class: `card node ${tone}`, 'data-node': node.name },
    h('div', { class: 'title' }, h('h3', {}, node.name), status(tone, text)),
    troubles.slice(1).map(more => h('p', { key: 'trouble' }, status(...more))),
    h('p', { class: 'dim' }, [node.address, node.domain, ...roles].filter(Boolean).join(' · ')),
    h('p', {}, node.isWitness ? 'Votes only, stores nothing' : button('filter', `node:${node.name}`,
      { class: 'link', title: 'Show these volumes' },
      `${count(node.replicas, 'replica')}, serves ${count(node.attachments, 'volume')}`)),
    node.isReachable ? [
      h('progress', {
        max: node.totalBytes, value: node.totalBytes - node.freeBytes,
        'aria-label': `Used disk of ${node.name}`,
      }),
      h('p', { key: 'disk', class: 'dim' }, `${bytes(node.freeBytes)} free of ${bytes(node.totalBytes)}`,
        node.promisedBytes > 0 && `, ${bytes(node.promisedBytes)} promised`),
      ...addedDisks(node).map(disk => h('p', { key: `disk ${disk.name}`, class: 'dim' },
        [disk.name, disk.class, disk.isDraining && 'draining', `${bytes(disk.freeBytes)} free`,
          count(disk.replicas, 'replica')].filter(Boolean).join(' · '))),
      h('p', { key: 'loss' }, h('span', { class: 'dim' }, 'If lost: '), lossText(loss)),
    ] : node.problem && h('p', { key: 'problem' }, prose(node.problem)));
}

function lossText(loss) {
  if (!loss) {
    return 'unknown';
  }

  const effects = [
    loss.stops > 0 && `${count(loss.stops, 'volume')} ${loss.stops === 1 ? 'stops' : 'stop'}`,
    loss.needsTakeover > 0 &&
      `${count(loss.needsTakeover, 'volume')} ${loss.needsTakeover === 1 ? 'needs' : 'need'} a takeover`,
    loss.failsOver > 0 &&
      `${count(loss.failsOver, 'volume')} ${loss.failsOver === 1 ? 'fails' : 'fail'} over`,
    !loss.keepsMetadata && 'no metadata majority',
  ].filter(Boolean).join(', ');
  return loss.stops > 0 ? h('b', {}, effects) : effects || 'no volume stops';
}
