// What an opened row shows of its volume.
import { h } from './dom.js';
import { bytes, count, duration, time } from './format.js';
import { button, command, prose, shellWord, status } from './parts.js';

const nextLosses = {
  'goes-on': 'I/O goes on', 'goes-on-slower': 'I/O goes on more slowly', 'stands-still': 'I/O stands still',
  'loses-data': 'acknowledged writes can be lost',
};
const snapshotStates = { 'at-risk': ['warning', 'at risk'], lost: ['critical', 'lost'] };

/** The stages are pairs of a replica and the words for its stage. */
export function details({ volume, findings, snapshots }, stages) {
  return h('div', { class: 'details' },
    h('ul', {}, findings.map(({ code, severity, text, command: line, runOn }) => h('li', { key: code },
      h('p', {}, status(severity === 'ok' ? 'good' : severity, severity), ' ',
        h('span', { class: 'dim' }, code)),
      h('p', {}, prose(text)), command(line, runOn)))),
    settings(volume, stages),
    h('div', { class: 'protection' }, snapshotList(volume, snapshots), backupList(volume)),
    button('plot', volume.name, { class: 'more' }, 'Plot its load'));
}

function snapshotList({ name, snapshots: all, standby }, latest) {
  const usable = latest.find(snapshot => snapshot.state !== 'lost');
  return h('div', { class: 'snapshots' },
    h('h3', {}, 'Snapshots'),
    h('p', { class: 'dim' }, all
      ? `${count(all.count, 'snapshot')}; the copies on nodes that answer take ${bytes(all.ownBytes)}.`
      : 'None.'),
    all && h('ul', {}, latest.map(snapshot => h('li', { key: snapshot.name },
      h('span', { class: 'dim' }, time(snapshot.takenAt)), ` ${snapshot.name} `,
      snapshot.isScheduled && h('span', { class: 'dim' }, 'scheduled '),
      snapshotStates[snapshot.state] && status(...snapshotStates[snapshot.state])))),
    all?.count > latest.length && command(`qublk snapshot list ${name}`),
    !standby && command(`qublk snapshot create ${name}`),
    usable && command(`qublk volume create NAME --from ${name}@${usable.name}`));
}

// The metadata has only the last results. The repository has the list, and reading it may need keys.
function backupList(volume) {
  const { name, lastBackup, backupSchedule, schedules, scheduledBackups = [] } = volume;
  const named = schedules?.filter(schedule => schedule.backups) ?? [];
  const isScheduled = result => scheduledBackups.some(one => one.repository === result?.repository);
  const results = [
    ...scheduledBackups.flatMap(one => {
      const of = one.schedule ? ` of schedule ${one.schedule}` : '';
      return [
        [`Last good backup${of}${one.isOverdue ? ' (overdue)' : ''}`, one.lastBackup],
        [`Last attempt${of}`, one.lastFailure], [`Trial restore${of}`, one.lastTrialRestore],
      ];
    }),
    ...[
      ['Last good backup', lastBackup], ['Last attempt', volume.lastBackupFailure],
      ['Trial restore', volume.lastTrialRestore],
    ].filter(([, result]) => !isScheduled(result)),
  ].filter(([, result]) => result);
  const planned = [backupSchedule, ...named.map(one => one.backups)].filter(Boolean);
  const repositories =
    new Map([lastBackup, ...planned].filter(Boolean).map(one => [one.repository, one.node]));
  return h('div', { class: 'backups' },
    h('h3', {}, 'Backups'),
    planned.length === 0 && h('p', { class: 'dim' }, results.length === 0 ? 'None.' : 'No schedule.'),
    planned.map(({ every, node, repository }) =>
      h('p', { class: 'dim' }, `Every ${every ?? 'day'} to ${repository}`, node && `, by node ${node}`, '.')),
    scheduledBackups.filter(one => !one.lastBackup).map(one =>
      h('p', {}, status('warning', 'none'), ` No backup is known in ${one.repository}.`)),
    results.length > 0 && h('ul', {}, results.map(backup)),
    [...repositories].map(([path, node]) => command(`qublk backup list ${shellWord(path)} ${name}`, node)),
    planned.length === 0 && command(`qublk backup schedule set REPO ${name}`));
}

function backup([title, { at, repository, dataBytes, problem }]) {
  return h('li', { key: `${title} ${repository}` }, h('span', { class: 'dim' }, time(at)), ` ${title} `,
    problem ? [status('warning', 'failed'), ` in ${repository}: `, problem]
      : [`in ${repository}`, dataBytes !== undefined && `, ${bytes(dataBytes)}`]);
}

function inForce(volume, setting) {
  const now = volume.attachment?.[setting] ?? volume[setting];
  return now === volume[setting] ? now : `${now}; ${volume[setting]} from the next attach`;
}

function settings(volume, stages) {
  const { attachment, replicas, standby } = volume;
  const facts = [
    ...stages.map(([{ id, node, disk, allocatedBytes }, stage]) => [`Replica ${id}`,
      [node, disk && `disk ${disk}`, stage, allocatedBytes !== undefined && bytes(allocatedBytes)]
        .filter(Boolean).join(', ')]),
    ['Device', attachment?.device], ['NBD', attachment?.nbd], ['vhost-user', attachment?.vhostUser],
    ['NVMe host', attachment?.nvme?.host],
    ['NVMe paths', attachment?.nvme?.paths.map(path => `${path.node} ${path.state}`).join(', ')],
    ['Access', attachment?.requested?.isReadOnly && 'read-only'],
    ['Write quorum', `${volume.writeQuorum} of ${replicas.filter(replica => replica.decides).length}`],
    ['Acknowledgement', inForce(volume, 'acknowledges')],
    ['On quorum loss', inForce(volume, 'onQuorumLoss')],
    ['Failover', volume.failover], ['Degrade', volume.degrade],
    ['Checksums', volume.hasChecksums ? 'on' : 'off'],
    ['Wanted replicas', volume.wantedReplicas && `${volume.wantedReplicas}`], ['Local replica', volume.local],
    ['Disk class', volume.class],
    ['Scrub', volume.scrubSeconds && `every ${duration(volume.scrubSeconds)}`],
    ['Request limit', volume.limitIops && `${volume.limitIops.toLocaleString('en')}/s`],
    ['Bandwidth limit', volume.limitBytesPerSecond && `${bytes(volume.limitBytesPerSecond)}/s`],
    ['Follows', standby && `cluster ${standby.sourceCluster}, every ${duration(standby.everySeconds)}`],
    ['Schedules', volume.schedules?.map(schedule => schedule.name).join(', ')],
    ['Deletion', volume.isProtected && 'protected'],
    ['Labels', Object.entries(volume.labels ?? {}).map(label => label.join('=')).join(', ')],
    ['If one more replica is lost', nextLosses[volume.nextLoss]],
  ];
  return h('dl', {}, facts.filter(([, value]) => value).map(
    ([term, value]) => h('div', { key: term }, h('dt', {}, term), h('dd', {}, value))));
}
