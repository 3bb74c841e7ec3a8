"""Two libvirt daemons with the hook and the domains of deploy/libvirt, steered by virsh alone. See rig.py."""
import json
import re
import subprocess

from rig import HERE, VOLUME, Guest, arguments, attempt, run, say, until

frontend, work, nodes = arguments()
guest = Guest(work / 'serial')
UUID = '6f1c0a52-3d5e-4b0c-9a57-0c1d2e3f4a5b'


class Host:
    def __init__(self, node, domain):
        self.node = node
        self.socket = node.directory / 'libvirt/run/libvirt/libvirt-sock'
        self.claims = node.directory / 'libvirt/run/libvirt/qublk-claims'
        self.uri = f'qemu+unix:///system?socket={self.socket}'
        self.process = subprocess.Popen(
            ['setpriv', '--pdeathsig', 'KILL', 'nsenter', f'--net=/run/netns/{node.netns}',
             'unshare', '--mount', '--propagation', 'slave', '--uts', '--pid', '--mount-proc', '--kill-child',
             # Something must reap the processes that libvirtd detaches.
             'sh', '-c', '"$@" & wait', 'sh', HERE / 'libvirt-host.sh', node.name, node.directory, work])
        until(lambda: self.socket.exists() or self.process.poll() is not None, 'libvirtd listens')
        self.virsh('define', domain)

    def virsh(self, *words):
        return run('virsh', '--connect', self.uri, *words)

    def refuses(self, reason, *words):
        done = attempt('virsh', '--connect', self.uri, *words)
        assert done.returncode != 0 and reason in done.stderr, f'{words}: {done.stdout}{done.stderr}'
        say(f'virsh {words[0]} fails on {self.node.name}: {done.stderr.strip()}')

    def plug(self, *words, refusal=''):
        """Runs the hook as a command, in this host's namespaces."""
        spaces = f'/proc/{self.process.pid}/ns'
        done = attempt('nsenter', f'--mount={spaces}/mnt', f'--pid={spaces}/pid_for_children',
                       '/etc/libvirt/hooks/qemu.d/qublk', *words)
        assert bool(done.returncode) == bool(refusal) and refusal in done.stderr, f'{words}: {done.stderr}'

    def start(self):
        guest.boots += 1
        self.virsh('start', 'guest')
        guest.goes_on(f'on {self.node.name}')

    def destroy(self):
        self.virsh('destroy', 'guest')
        assert self.node.volume().get('attachment') is None
        assert not (self.claims / 'guest.json').exists()


def write_domain():
    """The sample domain, but emulated, small, and with a log."""
    text = (HERE.parents[2] / f'deploy/libvirt/guest-{frontend}.xml').read_text()
    for old, new in [
        ("<domain type='kvm'>", f"<domain type='qemu'><uuid>{UUID}</uuid>"),
        ("<memory unit='GiB'>2<", "<memory unit='MiB'>16<"),
        ("<serial type='pty'/>", f"<serial type='file'><source path='{guest.log}' append='on'>"
                                 "<seclabel model='dac' relabel='no'/></source></serial>"),
    ]:
        assert old in text, old
        text = text.replace(old, new)
    (work / 'guest.xml').write_text(text)
    return work / 'guest.xml'


def migrate(source, target):
    epoch = source.node.writes()
    source.virsh('migrate', '--live', 'guest', target.uri)
    guest.goes_on(f'on {target.node.name}')
    assert target.node.writes() > epoch


def fail_to_disturb(source, target):
    # The second QEMU starts, but listens where the first does not look for it.
    source.refuses('Connection refused',
                   'migrate', '--live', 'guest', target.uri, '--listen-address', '127.0.0.1')
    guest.goes_on(f'on {source.node.name} after the migration has failed')
    epoch = source.node.writes()
    # This calls the hook as a live migration does, but starts no guest: it must not clear the way for one.
    source.virsh('migrate', '--offline', '--persistent', 'guest', target.uri)
    target.refuses(f'is attached to node {source.node.name}', 'start', 'guest')
    # A copy under another name neither gets the volume nor releases it. The second time there is no claim,
    # as after a restart of libvirtd.
    copy = work / 'copy.xml'
    copy.write_text((work / 'guest.xml').read_text().replace('<name>guest<', '<name>copy<')
                    .replace(f'<uuid>{UUID}</uuid>', ''))
    source.virsh('define', copy)
    for _ in range(2):
        source.refuses('is used by guest guest', 'start', 'copy')
        (source.claims / 'guest.json').unlink(missing_ok=True)
    guest.goes_on(f'on {source.node.name}, undisturbed')
    assert source.node.writes() == epoch


def start_behind(claim, host):
    """Another guest that is still starting keeps the volume, unless its libvirtd has ended."""
    (host.claims / 'other.json').write_text(json.dumps(claim))
    host.refuses('is used by guest other', 'start', 'guest')
    (host.claims / 'other.json').write_text(json.dumps({**claim, 'libvirtd': 0}))
    host.start()


def fail_to_start(host, domain):
    (work / 'wrong.xml').write_text(domain.read_text().replace(VOLUME, 'missing'))
    host.refuses('no volume', 'create', work / 'wrong.xml')
    assert host.node.volume().get('attachment') is None


def write_disk(name, target, extra=''):
    disk = re.search('<disk .*</disk>', (work / 'guest.xml').read_text(), re.DOTALL)[0]
    (work / name).write_text(disk.replace("<target dev='vda' bus='virtio'/>", f'<target {target}/>{extra}'))
    return work / name


def write_idle_domain(name, disk=''):
    """For a guest that stays paused. A SCSI disk can be unplugged without its help."""
    text = (work / 'guest.xml').read_text().replace('<name>guest<', f'<name>{name}<')
    devices = f"<devices><controller type='scsi' model='virtio-scsi'/>{disk}</devices>"
    text = re.sub('<devices>.*</devices>', devices, text.replace(f'<uuid>{UUID}</uuid>', ''), flags=re.DOTALL)
    (work / f'{name}.xml').write_text(text)
    return work / f'{name}.xml'


def migrate_with_caches(source, target):
    disk = write_disk('disk.xml', "dev='vda' bus='virtio'").read_text()
    source.virsh('create', '--paused', write_idle_domain('cached', disk.replace("'none'", "'unsafe'")))
    source.refuses('would lose writes', 'migrate', '--live', 'cached', target.uri)
    assert 'sharing' not in source.node.volume()
    source.virsh('destroy', 'cached')
    source.virsh('create', '--paused', write_idle_domain('cached', disk.replace("'none'", "'writeback'")))
    source.virsh('migrate', '--live', 'cached', target.uri)
    target.virsh('destroy', 'cached')


def hot_plug(host):
    disk = write_disk('disk.xml', "dev='vdb' bus='virtio'")
    host.virsh('define', write_idle_domain('idle'))
    host.plug('idle', 'attach-device', disk, refusal='no guest named idle runs')
    host.virsh('start', '--paused', 'idle')
    host.plug('idle', 'attach-device', work / 'hosts', refusal='is not XML')
    host.plug('idle', 'attach-device', work / 'idle.xml', refusal='names no volume')
    host.plug('idle', 'attach-device', write_disk('ide.xml', "dev='hda' bus='ide'"), refusal='has failed')
    assert host.node.volume().get('attachment') is None

    host.plug('idle', 'attach-device', disk, '--persistent')
    assert VOLUME in host.virsh('dumpxml', '--inactive', 'idle')
    host.plug('idle', 'attach-device', disk, refusal='already')
    host.refuses('is used by guest idle', 'start', 'guest')
    host.plug('idle', 'detach-device', disk, refusal='has not given up')
    host.node.writes()
    host.virsh('destroy', 'idle')
    assert host.node.volume().get('attachment') is None


def read_together(host, other):
    disk = write_disk('disk.xml', "dev='sda' bus='scsi'", '<readonly/>')
    host.virsh('create', '--paused', write_idle_domain('first', disk.read_text()))
    assert host.node.volume()['attachment']['requested']['isReadOnly']
    host.refuses('is used by guest first', 'start', 'guest')
    host.virsh('create', '--paused', write_idle_domain('second'))
    writable = write_disk('writable.xml', "dev='sda' bus='scsi'")
    host.plug('second', 'attach-device', writable, refusal='is used by guest first')
    host.plug('second', 'attach-device', disk)

    host.virsh('migrate', '--live', 'first', other.uri)
    other.virsh('create', '--paused', write_idle_domain('third', disk.read_text()))
    other.virsh('destroy', 'first')
    assert 'sharing' in host.node.volume()
    other.virsh('destroy', 'third')
    host.node.writes()
    host.plug('second', 'detach-device', disk)
    assert host.node.volume().get('attachment') is None

    host.plug('second', 'attach-device', writable)
    host.refuses('is used by guest second', 'create', '--paused', work / 'first.xml')
    host.virsh('destroy', 'second')


def main():
    (work / 'hosts').write_text(''.join(f'{node.address} {node.name}\n' for node in nodes))
    guest.log.chmod(0o666)
    domain = write_domain()
    alpha, beta = Host(nodes[0], domain), Host(nodes[1], domain)
    say('the guest is defined on two hosts')
    guest.install(alpha.node, frontend)
    alpha.node.qublk('volume', 'detach', VOLUME)

    fail_to_start(alpha, domain)
    alpha.start()
    migrate(alpha, beta)
    claim = json.loads((beta.claims / 'guest.json').read_text())
    fail_to_disturb(beta, alpha)
    migrate(beta, alpha)
    alpha.destroy()
    start_behind(claim, beta)
    beta.destroy()
    if frontend == 'ublk':
        migrate_with_caches(alpha, beta)
    hot_plug(alpha)
    if frontend == 'vhost-user':
        disk = write_disk('disk.xml', "dev='vda' bus='virtio'", '<readonly/>')
        alpha.refuses('readonly is not supported', 'create', write_idle_domain('first', disk.read_text()))
    else:
        read_together(alpha, beta)
    guest.check_images(nodes)


main()
