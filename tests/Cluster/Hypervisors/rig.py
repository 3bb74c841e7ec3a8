"""What the tests of plain QEMU and of libvirt share: running nodes, the volume, and the guest of guest.s.

Both take the arguments: ublk|nbd|vhost-user WORK_DIRECTORY NODE NODE NODE. A node is DIRECTORY or
DIRECTORY,NETNS; its daemon keeps its files in DIRECTORY/run and DIRECTORY/data. The program qublk must be on the PATH.
"""
import json
import os
import struct
import subprocess
import sys
import time
from pathlib import Path

HERE = Path(__file__).resolve().parent
VOLUME = 'guest-disk'
SECTOR_BYTES = 512
WAIT_LIMIT_SECONDS = 180
BEGAN = time.monotonic()


def say(text):
    print(f'--- {time.monotonic() - BEGAN:3.0f} s: {text}', flush=True)


def until(is_so, what):
    limit = time.monotonic() + WAIT_LIMIT_SECONDS
    while not is_so():
        assert time.monotonic() < limit, f'not within time: {what}'
        time.sleep(0.2)


def attempt(*command, **options):
    return subprocess.run([str(word) for word in command], capture_output=True, text=True, check=False,
                          timeout=WAIT_LIMIT_SECONDS, **options)


def run(*command, **options):
    done = attempt(*command, **options)
    assert done.returncode == 0, f'{done.args} ended with {done.returncode}: {done.stdout}{done.stderr}'
    return done.stdout


class Node:
    def __init__(self, argument):
        directory, _, self.netns = argument.partition(',')
        self.directory = Path(directory)
        self.run = self.directory / 'run'
        status = json.loads(self.qublk('status', '--json'))
        self.name = status['node']
        self.address = next(n['address'] for n in status['nodes'] if n['name'] == self.name).split(':')[0]

    def qublk(self, *words):
        return run('qublk', *words, env={**os.environ, 'QUBLK_RUN_DIR': str(self.run)})

    def volume(self):
        return json.loads(self.qublk('volume', 'show', VOLUME, '--json'))

    def disk(self, frontend):
        """The volume as QEMU's tools name it."""
        if frontend == 'ublk':
            return f'{self.run}/devices/{VOLUME}'
        return f'nbd+unix:///{VOLUME}?socket={self.run}/volumes/{VOLUME}.nbd'

    def writes(self, shared_with=None):
        """Checks that this node is the one writer, and returns its epoch."""
        volume = {}

        def is_so():
            nonlocal volume
            volume = self.volume()
            attachment = volume.get('attachment') or {}
            return attachment.get('node') == self.name and attachment['stage'] == 'serving'

        until(is_so, f'{self.name} is the writer')
        sides = [volume['sharing'][side] for side in ('source', 'destination')] if 'sharing' in volume else []
        wanted = {self.name: True, shared_with.name: False} if shared_with else {}
        assert {side['node']: side['isWriter'] for side in sides} == wanted, volume
        return volume['attachment']['epoch']


class Guest:
    """Every QEMU appends to one log, so two that ran at once, or one that started anew, would show."""

    def __init__(self, log):
        self.log = log
        self.boots = 0
        log.touch()

    def install(self, node, frontend):
        """Creates the volume with the guest on it, and leaves it attached to the node."""
        code, image = self.log.with_name('guest.o'), self.log.with_name('guest.img')
        run('as', '--32', '-o', code, HERE / 'guest.s')
        run('ld', '-m', 'elf_i386', '-Ttext', '0x7c00', '-e', '0x7c00', '--oformat', 'binary',
            '-o', image, code)
        node.qublk('volume', 'create', VOLUME, '--size', '64M', '--block-size', '512')
        filled = 'nbd' if frontend == 'vhost-user' else frontend
        node.qublk('volume', 'attach', VOLUME, f'--{filled}')
        run('qemu-img', 'convert', '-n', '-O', 'raw', image, node.disk(filled))
        if filled != frontend:
            node.qublk('volume', 'detach', VOLUME)
            node.qublk('volume', 'attach', VOLUME, f'--{frontend}')

    def written(self):
        """The last sector that the guest has reported, with no error, gap or repetition before it."""
        boots = self.log.read_text().split('B\n')[1:]
        assert len(boots) <= self.boots, f'the guest has booted {len(boots)} times, not {self.boots}'
        last = 0
        for boot, output in enumerate(boots):
            for index, line in enumerate(output.split('\n')[:-1]):
                assert line[-1] not in 'ID', f'the guest reports {line} after sector {last}'
                # A guest that is switched off may have written a sector without reporting it.
                steps = (1, 2) if boot > 0 and index == 0 else (1,)
                assert int(line, 16) - last in steps, f'the guest reports sector {int(line, 16)} after {last}'
                last = int(line, 16)
        return last

    def goes_on(self, where):
        wanted = self.written() + 20
        until(lambda: self.written() >= wanted, f'the guest goes on {where}')
        say(f'the guest goes on {where}, at sector {self.written()}')

    def check_images(self, nodes):
        """The guest has ended: the image of every replica must hold all that it has reported."""
        last = self.written()
        wanted = b''.join(struct.pack('<I', n) * (SECTOR_BYTES // 4) for n in range(1, last + 1))
        pattern = f'data/replicas/{nodes[0].volume()["id"]}-*.img'
        images = [image for node in nodes for image in node.directory.glob(pattern)]
        assert len(images) == len(nodes), images
        for image in images:
            with image.open('rb') as file:
                until(lambda: os.pread(file.fileno(), len(wanted), SECTOR_BYTES) == wanted,
                      f'{image} holds sectors 1 to {last}')
        say(f'{len(images)} images hold all {last} sectors')


def arguments():
    frontend, work, *nodes = sys.argv[1:]
    return frontend, Path(work), [Node(node) for node in nodes]
