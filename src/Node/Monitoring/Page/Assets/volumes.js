import { h } from './dom.js';
import { age, bytes, count, duration } from './format.js';
import { button, command, empty, icon, prose, status } from './parts.js';

export const firstRows = 25;
export const mostRows = 500;

// Up to this many nodes, each has a column, and the replicas form a map of the data.
const mostColumns = 6;
const regionBytes = 2 ** 20;

const healthTones = {
  suspended: 'critical', unknown: 'critical', degraded: 'warning', creating: 'busy', deleting: 'busy',
  healthy: 'good', detached: 'idle',
};
const stages = {
  'in-sync': ['good', 'in sync'], resyncing: ['busy', 'resyncing'], behind: ['warning', 'behind'],
  closed: ['critical', 'closed'], open: ['idle', 'idle'], unknown: ['unknown', 'unknown'],
};
const nextLosses = {
  'goes-on': 'I/O goes on', 'goes-on-slower': 'I/O goes on more slowly', 'stands-still': 'I/O stands still',
  'loses-data': 'acknowledged writes can be lost',
};

export function volumeCounts({ health }, { filter }) {
  return Object.entries(healthTones).filter(([word]) => health[word]).map(([word, tone]) => button(
    'filter', filter === word ? '' : word, { key: word, class: 'pill', 'aria-pressed': `${filter === word}` },
    status(tone, `${health[word].toLocaleString('en')} ${word}`)));
}

export function volumesView({ cluster, health, volumes, matching }, view) {
  if (Object.keys(health).length === 0) {
    return empty(h('p', {}, 'There are no volumes yet. Create one:'),
      command('qublk volume create NAME --size 10G'));
  }

  const stores = cluster.nodes.filter(node => !node.isWitness).map(node => node.name);
  const columns = stores.length <= mostColumns ? stores : [];
  const silent = new Set(cluster.nodes.filter(node => !node.isReachable).map(node => node.name));
  const isComplete = volumes.length >= matching;
  return [
    cluster.jobs.length > 0 &&
      h('ul', { key: 'jobs', class: 'card rows jobs' }, cluster.jobs.slice(0, 10).map(job),
      cluster.jobs.length > 10 && h('li', {}, `${count(cluster.jobs.length - 10, 'more job')}`)),
    volumes.length > 0 && h('ul', { key: 'rows', class: 'card rows' }, volumes.map(
      one => row(one, { columns, silent }, view.opened.has(one.volume.name)))),
    h('p', { key: 'foot', class: 'aside' },
      h('span', { role: 'status' }, matching === 0 ? 'No volume matches the filter.'
        : !isComplete ? `${volumes.length} of ${count(matching, 'volume')}, trouble first.`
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

function row({ volume, findings }, nodes, isOpen) {
  const { name, health } = volume;
  const isTroubled = ['critical', 'warning'].includes(findings[0].severity);
  return h('li', { key: volume.id, class: 'volume', 'data-volume': name },
    h('div', { class: 'what' },
      h('h3', {}, button('open', name, { class: 'opener', 'aria-expanded': `${isOpen}` }, name)),
      h('p', {}, status(healthTones[health] ?? 'unknown', health), ' ',
        h('span', { class: 'dim' }, bytes(volume.sizeBytes))),
      claim(volume), protection(volume)),
    places(volume, nodes),
    isOpen ? details(volume, findings) : isTroubled && gist(volume, findings[0]));
}

function claim({ labels }) {
  const parts = [labels?.['qublk.csi/namespace'], labels?.['qublk.csi/claim']];
  return parts.every(Boolean) && h('p', { class: 'dim' }, `claim ${parts.join('/')}`);
}

function protection({ standby, snapshots, lastBackup }) {
  const parts = [
    standby && (standby.pointAt ? `standby, data ${age(standby.pointAt)} old` : 'standby, no recovery point'),
    !standby && snapshots && `snapshot ${age(snapshots.newestAt)} ago`,
    lastBackup && `backup ${age(lastBackup.at)} ago`,
  ].filter(Boolean);
  return parts.length > 0 && h('p', { class: 'dim' }, parts.join(', '));
}

// The first clause of a finding names the trouble; its cause and remedy are in the details.
function gist({ health, nextLoss }, { severity, text }) {
  return h('p', { class: 'gist' },
    health === 'healthy' && [icon(severity), ' '], prose(text.replace(/ \(.*?\)/g, '').split(/[:;.] /)[0]),
    health === 'degraded' && nextLosses[nextLoss] && ` If one more replica is lost, ${nextLosses[nextLoss]}.`);
}

function places(volume, { columns, silent }) {
  const host = volume.attachment?.node;
  const used = [...volume.replicas.map(replica => replica.node), host].filter(Boolean);
  return h('ul', { class: 'places', 'aria-label': `Replicas of ${volume.name}` },
    [...new Set([...columns, ...used])].flatMap(node => {
      const here = volume.replicas.filter(replica => replica.node === node);
      return here.length > 0 ? here.map(replica => place(volume, replica, node === host, silent.has(node)))
        : node === host
          ? h('li', { key: node, class: 'place idle' }, title(node, true), status('idle', 'no replica'))
        : h('li', { key: node, class: 'place free', 'aria-hidden': 'true' });
    }));
}

function title(node, isHost) {
  return h('div', { class: 'title' }, h('span', {}, node), isHost && h('span', { class: 'tag' }, 'writer'));
}

function place(volume, replica, isHost, isSilent) {
  const [tone, word] = replica.damage ? ['critical', 'damaged']
    : isSilent && ['closed', 'unknown'].includes(replica.stage) ? ['critical', 'unreachable']
    : stages[replica.stage] ?? stages.unknown;
  const missing = Math.min((replica.missingRegions ?? 0) * regionBytes, volume.sizeBytes);
  return h('li', { key: replica.id, class: `place ${tone}`, 'data-node': replica.node },
    title(replica.node, isHost),
    replica.isExcluded ? status(tone === 'critical' ? tone : 'warning', `${word}, excluded`)
      : status(tone, replica.decides ? word : `${word}, no vote`),
    missing > 0 && [
      h('progress', {
        max: volume.sizeBytes, value: volume.sizeBytes - missing,
        'aria-label': `Data of ${volume.name} that ${replica.node} has`,
      }),
      h('p', { class: 'dim' }, [
        `${bytes(missing)} missing`,
        replica.copiedBytesPerSecond > 0 && `${bytes(replica.copiedBytesPerSecond)}/s`,
        replica.secondsLeft > 0 && `${duration(replica.secondsLeft)} left`,
      ].filter(Boolean).map(part => part.replaceAll(' ', '\u00a0')).join(', ')),
    ]);
}

function inForce(volume, setting) {
  const now = volume.attachment?.[setting] ?? volume[setting];
  return now === volume[setting] ? now : `${now}; ${volume[setting]} from the next attach`;
}

function details(volume, findings) {
  const { attachment, replicas, snapshots, lastBackup, standby } = volume;
  const facts = [
    ['Device', attachment?.device], ['NBD', attachment?.nbd], ['vhost-user', attachment?.vhostUser],
    ['NVMe host', attachment?.nvme?.host],
    ['NVMe paths', attachment?.nvme?.paths.map(path => `${path.node} ${path.state}`).join(', ')],
    ['Access', attachment?.requested?.isReadOnly && 'read-only'],
    ['Write quorum', `${volume.writeQuorum} of ${replicas.filter(replica => replica.decides).length}`],
    ['Acknowledgement', inForce(volume, 'acknowledges')], ['On quorum loss', inForce(volume, 'onQuorumLoss')],
    ['Failover', volume.failover], ['Degrade', volume.degrade],
    ['Checksums', volume.hasChecksums ? 'on' : 'off'],
    ['Wanted replicas', volume.wantedReplicas && `${volume.wantedReplicas}`], ['Local replica', volume.local],
    ['Disk class', volume.class],
    ['Scrub', volume.scrubSeconds && `every ${duration(volume.scrubSeconds)}`],
    ['Request limit', volume.limitIops && `${volume.limitIops.toLocaleString('en')}/s`],
    ['Bandwidth limit', volume.limitBytesPerSecond && `${bytes(volume.limitBytesPerSecond)}/s`],
    ['Follows', standby && `cluster ${standby.sourceCluster}, every ${duration(standby.everySeconds)}`],
    ['Snapshots', snapshots && `${snapshots.count}, which take ${bytes(snapshots.ownBytes)}`],
    ['Last backup', lastBackup && [
      lastBackup.dataBytes !== undefined && bytes(lastBackup.dataBytes), `in ${lastBackup.repository}`,
    ].filter(Boolean).join(' ')],
    ['Schedules', volume.schedules?.map(schedule => schedule.name).join(', ')],
    ['Deletion', volume.isProtected && 'protected'],
    ['Labels', Object.entries(volume.labels ?? {}).map(label => label.join('=')).join(', ')],
    ['If one more replica is lost', nextLosses[volume.nextLoss]],
  ];
  return h('div', { key: 'details', class: 'details' },
    h('ul', {}, findings.map(({ code, severity, text, command: line, runOn }) => h('li', { key: code },
      h('p', {}, status(severity === 'ok' ? 'good' : severity, severity), ' ',
        h('span', { class: 'dim' }, code)),
      h('p', {}, prose(text)), command(line, runOn)))),
    h('dl', {}, facts.filter(([, value]) => value).map(
      ([term, value]) => h('div', { key: term }, h('dt', {}, term), h('dd', {}, value)))),
    button('plot', volume.name, { class: 'more' }, 'Plot its load'));
}
