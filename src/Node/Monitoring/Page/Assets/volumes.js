// The table of volumes.
import { details } from './details.js';
import { h } from './dom.js';
import { age, bytes, count, duration, sentence } from './format.js';
import { button, command, empty, icon, status } from './parts.js';

export const firstRows = 25;
export const mostRows = 500;

// If the names of all nodes fit into so many characters, each has its place in every row, and the replicas
// form a map of the data.
const mapCharacters = 42;
const regionBytes = 2 ** 20;

const healthTones = {
  suspended: 'critical', unknown: 'critical', degraded: 'warning', creating: 'busy', deleting: 'busy',
  healthy: 'good', detached: 'idle',
};
const stages = {
  'in-sync': ['good', 'in sync'], resyncing: ['busy', 'resyncing'], behind: ['warning', 'behind'],
  closed: ['critical', 'closed'], open: ['idle', 'idle'], unknown: ['unknown', 'unknown'],
};
const backupStates = {
  failed: ['warning', 'with a failed backup'], late: ['warning', 'with a late backup'],
  none: ['idle', 'without a backup'],
};

// Each column's title, and the order that the first click on it gives.
const columns = {
  name: ['Volume', 'name'], health: ['Health', 'health'], size: ['Size', '-size'], used: ['Used', '-used'],
  host: ['Host', 'host'], replicas: ['Replicas'], snapshots: ['Snapshots', '-snapshots'],
  backup: ['Last backup', 'backup'],
};

export const orders = Object.entries(columns).filter(([, [, first]]) => first)
  .flatMap(([column]) => [column, `-${column}`]);

export function volumeCounts({ health, backups }, { filter }) {
  const pill = (word, tone, number, text) => number > 0 && button(
    'filter', filter === word ? '' : word, { key: word, class: 'pill', 'aria-pressed': `${filter === word}` },
    status(tone, `${number.toLocaleString('en')} ${text}`));
  return [
    Object.entries(healthTones).map(([word, tone]) => pill(word, tone, health[word], word)),
    Object.entries(backupStates).map(
      ([word, [tone, text]]) => pill(`backup:${word}`, tone, backups[word], text)),
  ];
}

export function volumesView({ cluster, health, volumes, matching }, view) {
  if (Object.keys(health).length === 0) {
    return empty(h('p', {}, 'There are no volumes yet. Create one:'),
      command('qublk volume create NAME --size 10G'));
  }

  const stores = cluster.nodes.filter(node => !node.isWitness).map(node => node.name);
  const places = stores.join('   ').length <= mapCharacters ? stores : [];
  const silent = new Set(cluster.nodes.filter(node => !node.isReachable).map(node => node.name));
  const isComplete = volumes.length >= matching;
  return [
    cluster.jobs.length > 0 &&
      h('ul', { key: 'jobs', class: 'card rows jobs' }, cluster.jobs.slice(0, 10).map(job),
      cluster.jobs.length > 10 && h('li', {}, `${count(cluster.jobs.length - 10, 'more job')}`)),
    volumes.length > 0 && h('div', { key: 'rows', class: 'card scrolls' }, h('table', { class: 'volumes' },
      h('thead', {}, h('tr', {}, Object.keys(columns).map(column => heading(column, view.sort)))),
      volumes.map(one => row(one, { places, silent }, view.opened.has(one.volume.name))))),
    h('p', { key: 'foot', class: 'aside' },
      h('span', { role: 'status' }, matching === 0 ? 'No volume matches the filter.'
        : !isComplete ? `${volumes.length} of ${count(matching, 'volume')}.`
        : view.filter && `${count(matching, 'volume')} ${matching === 1 ? 'matches' : 'match'}.`),
      !isComplete && (view.rows < mostRows ? button('rows', '', { key: 'rows', class: 'more' }, 'Show more')
        : 'Use the filter to find the others.'),
      view.filter && button('filter', '', { key: 'clear', class: 'more' }, 'Clear the filter')),
  ];
}

function job({ id, title, step, progress }) {
  return h('li', { key: id }, status('busy', title), h('span', { class: 'dim' }, step),
    progress !== undefined && h('progress', { value: progress, 'aria-label': title }));
}

function heading(column, sort) {
  const [title, first] = columns[column];
  const [direction, next] = sort === column ? ['ascending', `-${column}`]
    : sort === `-${column}` ? ['descending', column] : [null, first];
  return h('th', { scope: 'col', class: `column-${column}`, 'aria-sort': direction },
    first ? button('sort', next, {}, title) : title);
}

function row(one, nodes, isOpen) {
  const { volume, usedBytes } = one;
  const cell = (column, ...children) => h('td', { class: `column-${column}` }, children);
  return h('tbody', { key: volume.id, class: 'volume', 'data-volume': volume.name },
    h('tr', {},
      h('th', { scope: 'row', class: 'column-name' },
        button('open', volume.name, { class: 'opener', 'aria-expanded': `${isOpen}` }, volume.name),
        claim(volume)),
      cell('health', healthOf(one)),
      cell('size', bytes(volume.sizeBytes)),
      cell('used', usedBytes === undefined ? dim('unknown') : bytes(usedBytes)),
      cell('host', volume.attachment?.node ?? dim('none')),
      cell('replicas', replicas(volume, nodes)),
      cell('snapshots', snapshotsOf(volume)),
      cell('backup', backupOf(one))),
    isOpen && h('tr', {}, h('td', { colspan: Object.keys(columns).length },
      details(one, volume.replicas.map(replica => [replica, stageOf(replica, nodes.silent)[1]])))));
}

function dim(text) {
  return h('span', { class: 'dim' }, text);
}

function claim({ labels }) {
  const parts = [labels?.['qublk.csi/namespace'], labels?.['qublk.csi/claim']];
  return parts.every(Boolean) && h('p', { class: 'dim' }, `claim ${parts.join('/')}`);
}

function healthOf({ volume, problem }) {
  const tone = healthTones[volume.health] ?? 'unknown';
  return [
    status(tone, volume.health),
    problem && h('p', { class: 'gist' },
      tone !== problem.severity && [icon(problem.severity), ' '], sentence(problem.summary)),
    volume.replicas.filter(replica => replica.missingRegions > 0).map(replica => progress(volume, replica)),
  ];
}

function progress({ name, sizeBytes }, { id, node, missingRegions, copiedBytesPerSecond, secondsLeft }) {
  const missing = Math.min(missingRegions * regionBytes, sizeBytes);
  return h('div', { key: id, class: 'missing', 'data-node': node },
    h('progress', {
      max: sizeBytes, value: sizeBytes - missing, 'aria-label': `Data of ${name} that ${node} has`,
    }),
    h('p', { class: 'gist' }, `${node}: `, [
      `${bytes(missing)} missing`, copiedBytesPerSecond > 0 && `${bytes(copiedBytesPerSecond)}/s`,
      secondsLeft > 0 && `${duration(secondsLeft)} left`,
    ].filter(Boolean).map(part => part.replaceAll(' ', '\u00a0')).join(', ')));
}

function snapshotsOf({ standby, snapshots }) {
  if (standby) {
    return standby.pointAt ? `standby, ${age(standby.pointAt)} old` : 'standby, no data';
  }

  return snapshots ? [snapshots.count, dim(` (${age(snapshots.newestAt)} ago)`)] : dim('none');
}

function backupOf({ backup, volume }) {
  return backup === 'good' ? `${age(volume.lastBackup.at)} ago`
    : backup === 'none' ? dim('none') : status('warning', backup);
}

function stageOf(replica, silent) {
  const [tone, word] = replica.damage ? ['critical', 'damaged']
    : silent.has(replica.node) && ['closed', 'unknown'].includes(replica.stage) ? ['critical', 'unreachable']
    : stages[replica.stage] ?? stages.unknown;
  return replica.isExcluded ? [tone === 'critical' ? tone : 'warning', `${word}, excluded`]
    : [tone, replica.decides ? word : `${word}, no vote`];
}

function replicas(volume, { places, silent }) {
  const nodes = new Set([...places, ...volume.replicas.map(replica => replica.node)]);
  return h('ul', { class: 'places' }, [...nodes].map(node => {
    const here = volume.replicas.filter(replica => replica.node === node);
    return here.length === 0
      ? h('li', { key: node, class: 'place free', 'aria-hidden': 'true' }, icon('idle'), node)
      : here.map(replica => {
        const [tone, word] = stageOf(replica, silent);
        return h('li',
          { key: replica.id, class: `place ${tone}`, title: word, 'aria-label': `${node}: ${word}` },
          icon(tone), node);
      });
  }));
}
