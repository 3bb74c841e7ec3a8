"""Live migration between two QEMU processes, with the commands of docs/integrate/hypervisors.md. See rig.py."""
import itertools
import json
import socket
import subprocess

from rig import VOLUME, Guest, arguments, say, until

frontend, work, nodes = arguments()
guest = Guest(work / 'serial')
numbers = itertools.count()


def disk_options(node):
    if frontend == 'vhost-user':
        return ['-object', 'memory-backend-memfd,id=memory,size=16M,share=on', '-machine', 'memory-backend=memory',
                '-chardev', f'socket,id=disk,path={node.run}/volumes/{VOLUME}.vhost,reconnect=1',
                '-device', 'vhost-user-blk-pci,chardev=disk,bootindex=0']
    if frontend == 'ublk':
        disk = f'driver=host_device,filename={node.run}/devices/{VOLUME},cache.direct=on'
    else:
        disk = (f'driver=nbd,server.type=unix,server.path={node.run}/volumes/{VOLUME}.nbd,'
                f'export={VOLUME},reconnect-delay=600')
    return ['-blockdev', f'node-name=disk,{disk},discard=unmap', '-device', 'virtio-blk-pci,drive=disk,bootindex=0']


class Qemu:
    def __init__(self, node, *options):
        self.node = node
        self.stream = f'unix:{work}/stream{next(numbers)}'
        mine, theirs = socket.socketpair()
        self.process = subprocess.Popen(
            ['setpriv', '--pdeathsig', 'KILL',
             'qemu-system-x86_64', '-accel', 'tcg,tb-size=8', '-m', '16M', '-nodefaults', '-display', 'none',
             *disk_options(node),
             '-chardev', f'file,id=log,path={guest.log},append=on', '-serial', 'chardev:log',
             '-chardev', f'socket,id=qmp,fd={theirs.fileno()}', '-mon', 'qmp,mode=control', *options],
            pass_fds=[theirs.fileno()])
        theirs.close()
        self.monitor = mine.makefile('rw')
        self.ask('qmp_capabilities')

    def ask(self, command, **parameters):
        print(json.dumps({'execute': command, 'arguments': parameters}), file=self.monitor, flush=True)
        for line in self.monitor:
            answer = json.loads(line)
            assert 'error' not in answer, answer
            if 'return' in answer:
                return answer['return']
        raise AssertionError(f'QEMU on {self.node.name} has ended')

    def type(self, line):
        answer = self.ask('human-monitor-command', **{'command-line': line})
        assert answer == '', f'{line}: {answer}'

    def until_migration(self, wanted):
        def is_so():
            migration = self.ask('query-migrate')
            assert migration.get('status') != 'failed', migration
            return migration.get('status') == wanted

        until(is_so, f'the migration is {wanted} on {self.node.name}')

    def quit(self):
        self.process.terminate()
        assert self.process.wait() == 0


def begin_migration(source, node):
    """Starts a second QEMU. It reads the disk, for which its node borrows the turn from the running guest."""
    source.node.qublk('volume', 'share', VOLUME, node.name)
    target = Qemu(node, '-incoming', source.stream)
    guest.goes_on(f'on {source.node.name} while {node.name} waits')
    epoch = source.node.writes(shared_with=node)
    source.type(f'migrate -d {source.stream}')
    return target, epoch


def migrate(source, node):
    target, epoch = begin_migration(source, node)
    source.until_migration('completed')
    guest.goes_on(f'on {node.name}')
    taken = node.writes(shared_with=source.node)
    assert taken > epoch
    source.quit()
    node.qublk('volume', 'unshare', VOLUME, source.node.name)
    guest.goes_on(f'on {node.name} alone')
    assert node.writes() == taken
    say(f'{source.node.name} wrote in epoch {epoch}, {node.name} writes in epoch {taken}')
    return target


def cancel(source, node):
    """Cancels at the last moment at which QEMU allows it."""
    source.type('migrate_set_capability pause-before-switchover on')
    target, epoch = begin_migration(source, node)
    source.until_migration('pre-switchover')
    source.type('migrate_cancel')
    source.until_migration('cancelled')
    source.type('migrate_set_capability pause-before-switchover off')
    target.process.kill()
    target.process.wait()
    source.node.qublk('volume', 'unshare', VOLUME, node.name)
    guest.goes_on(f'on {source.node.name} after the migration was cancelled')
    assert source.node.writes() == epoch


def main():
    alpha, beta, _ = nodes
    guest.install(alpha, frontend)
    guest.boots += 1
    qemu = Qemu(alpha)
    guest.goes_on('on alpha')
    qemu = migrate(qemu, beta)
    cancel(qemu, alpha)
    qemu = migrate(qemu, alpha)
    qemu.quit()
    guest.check_images(nodes)
    alpha.qublk('volume', 'detach', VOLUME)


main()
