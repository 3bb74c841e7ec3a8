"""Takes the part of the kernel's NBD client, for tests on a kernel without it: nbd-driver.py DIRECTORY

A daemon with QUBLK_NBD_DRIVER=DIRECTORY sends its netlink messages here. Each device is a loop device on a FUSE
file, whose requests go to the daemon one at a time, and wait for the next daemon as the kernel's do.
Sources: linux/fuse.h and nbd-netlink.h, and proto.md of the nbd project.
"""
import ctypes
import errno
import os
import shutil
import socket
import stat
import struct
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path

INDEX, SIZE, BLOCK, SOCKETS, BACKEND = 1, 2, 3, 7, 10
CONNECT, DISCONNECT, FIND_FAMILY, FAMILY = 1, 2, 16, 99
GETATTR, OPEN, READ, WRITE, STATFS, RELEASE, FSYNC, INIT, INTERRUPT, FALLOCATE = 3, 14, 15, 16, 17, 18, 20, 26, 36, 43
NBD_READ, NBD_WRITE, NBD_FLUSH, NBD_ZERO = 0, 1, 3, 6
LOOP_MAJOR, PIDFD_GETFD, MNT_DETACH, DIRECT_IO, NO_FLUSH, MOST_BYTES = 7, 438, 2, 1, 1 << 5, 1 << 17

libc = ctypes.CDLL(None, use_errno=True)


def checked(result: int) -> int:
    if result < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    return result


def make_node(name: str, loop: int) -> None:
    if not os.path.exists(name):
        os.mknod(name, stat.S_IFBLK | 0o600, os.makedev(LOOP_MAJOR, loop))


class Device:
    def __init__(self, home: Path, connection: socket.socket, size: int, block: int, backend: bytes) -> None:
        self.size, self.is_made, self.is_dead = size, False, False
        self.connection: socket.socket | None = connection
        self.changed = threading.Condition()
        self.file = home / os.urandom(8).hex()
        self.file.touch()
        self.fuse = os.open("/dev/fuse", os.O_RDWR)
        options = f"fd={self.fuse},rootmode=100000,user_id=0,group_id=0,allow_other,max_read={MOST_BYTES}"
        checked(libc.mount(b"nbd", bytes(self.file), b"fuse", 0, options.encode()))
        threading.Thread(target=self.serve, daemon=True).start()
        self.holder = subprocess.Popen(
            [sys.executable, "-S", Path(__file__).with_name("loop-holder.py"), self.file, str(block)],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0)
        self.number = self.ask_holder()
        self.is_made = True
        # Unlike the number, this never passes to another device. eng/kubernetes looks for leaks by it.
        print("diskseq", Path(f"/sys/block/loop{self.number}/diskseq").read_text().strip(), flush=True)
        checked(libc.umount2(bytes(self.file), MNT_DETACH))
        self.file.unlink()
        make_node(f"/dev/nbd{self.number}", self.number)
        self.settings = home / f"nbd{self.number}"
        (self.settings / "queue").mkdir(parents=True)
        (self.settings / "backend").write_bytes(backend)

    def ask_holder(self) -> int:
        assert self.holder.stdin and self.holder.stdout
        self.holder.stdin.write(b"\n")
        return int(self.holder.stdout.readline())

    def resize(self, size: int) -> None:
        self.size = size
        self.ask_holder()

    def reconnect(self, connection: socket.socket) -> None:
        with self.changed:
            self.connection = connection
            self.changed.notify()

    def disconnect(self) -> None:
        with self.changed:
            self.is_dead = True
            if self.connection:
                self.connection.shutdown(socket.SHUT_RDWR)
            self.changed.notify()
        os.unlink(f"/dev/nbd{self.number}")
        shutil.rmtree(self.settings)
        self.holder.kill()
        self.holder.wait()

    def request(self, command: int, offset: int = 0, length: int = 0, data: bytes = b"") -> bytes:
        while True:
            with self.changed:
                self.changed.wait_for(lambda: self.connection or self.is_dead)
                connection = self.connection
            if self.is_dead or not connection:
                raise OSError(errno.EIO, "disconnected")
            try:
                connection.sendall(struct.pack(">IHHQQI", 0x25609513, 0, command, 0, offset, length) + data)
                error = struct.unpack(">4xI8x", connection.recv(16, socket.MSG_WAITALL))[0]
                wanted = length if command == NBD_READ and not error else 0
                read = connection.recv(wanted, socket.MSG_WAITALL) if wanted else b""
                if len(read) == wanted:
                    break
            except (OSError, struct.error):
                pass
            with self.changed:
                if self.connection is connection:
                    self.connection = None
        if error:
            raise OSError(error, "refused")
        return read

    def answer(self, operation: int, body: bytes) -> bytes:
        if operation == INIT:
            return struct.pack("=IIII4xI40x", 7, 31, 0, 1 << 5, MOST_BYTES)
        if operation == GETATTR:
            return struct.pack("=16xQQ44xII20x", 1, self.size, stat.S_IFREG | 0o600, 1)
        if operation == STATFS:
            return struct.pack("=40xI36x", 4096)  # Without it, a loop device writes its zeros one by one.
        if operation == OPEN:
            return struct.pack("=8xI4x", DIRECT_IO | NO_FLUSH)
        if operation == READ:
            return self.request(NBD_READ, *struct.unpack_from("=8xQI", body))
        if operation == WRITE:
            offset, length = struct.unpack_from("=8xQI", body)
            self.request(NBD_WRITE, offset, length, body[40:])
            return struct.pack("=I4x", length)
        if operation == FALLOCATE:
            return self.request(NBD_ZERO, *struct.unpack_from("=8xQQ", body))
        if operation == FSYNC:
            # A new loop device syncs its file. If the daemon had just lost the volume, that would wait for ever,
            # and with it every node that is offered the same free device.
            return self.request(NBD_FLUSH) if self.is_made else b""
        if operation == RELEASE:
            return b""
        raise OSError(errno.ENOSYS, "not needed")

    def reply(self, operation: int, unique: int, body: bytes) -> None:
        try:
            error, reply = 0, self.answer(operation, body)
        except OSError as failure:
            error, reply = -(failure.errno or errno.EIO), b""
        os.write(self.fuse, struct.pack("=IiQ", 16 + len(reply), error, unique) + reply)

    def serve(self) -> None:
        with ThreadPoolExecutor(max_workers=1) as in_turn, suppress(OSError):
            while True:
                with suppress(FileNotFoundError):
                    message = os.read(self.fuse, MOST_BYTES + 4096)
                    operation, unique = struct.unpack_from("=4xIQ", message)
                    # losetup asks for the file of every loop device, also before the next daemon starts.
                    if operation == GETATTR and not self.connection:
                        self.reply(operation, unique, b"")
                    elif operation != INTERRUPT:
                        in_turn.submit(self.reply, operation, unique, message[40:])
        os.close(self.fuse)


def attributes_in(data: bytes) -> dict[int, bytes]:
    found = {}
    while data:
        length, kind = struct.unpack_from("=HH", data)
        found[kind & 0x3FFF], data = data[4:length], data[(length + 3) & ~3:]
    return found


def take_socket(caller: socket.socket, nested: bytes) -> socket.socket:
    """The message has the number of a descriptor in the caller's process."""
    process = os.pidfd_open(struct.unpack_from("=i", caller.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, 12))[0])
    try:
        return socket.socket(fileno=checked(libc.syscall(PIDFD_GETFD, process, *struct.unpack("=8xi", nested), 0)))
    finally:
        os.close(process)


def carry_out(home: Path, devices: dict[int, Device], caller: socket.socket, message: bytes) -> int:
    """Returns the value of the reply's first attribute: the family, or the device's number."""
    family, command = struct.unpack_from("=4xH10xB", message)
    if family == FIND_FAMILY:
        return FAMILY
    given = attributes_in(message[20:])
    numbers = {kind: int.from_bytes(value, sys.byteorder) for kind, value in given.items()}
    if command == CONNECT:
        device = Device(home, take_socket(caller, given[SOCKETS]), numbers[SIZE], numbers[BLOCK], given[BACKEND][:-1])
        devices[device.number] = device
        return device.number
    if command == DISCONNECT:
        devices.pop(numbers[INDEX]).disconnect()
    elif SOCKETS in given:
        devices[numbers[INDEX]].reconnect(take_socket(caller, given[SOCKETS]))
    else:
        devices[numbers[INDEX]].resize(numbers[SIZE])
    return numbers[INDEX]


def serve_caller(home: Path, devices: dict[int, Device], caller: socket.socket) -> None:
    with caller:
        value = carry_out(home, devices, caller, caller.recv(4096))
        caller.send(struct.pack("=IH14xHHI", 28, FAMILY, 8, 1, value))
        caller.send(struct.pack("=IH14x", 20, 2))


def main() -> None:
    home = Path(sys.argv[1])
    home.mkdir(parents=True)
    # Also for the kubelet, which puts a loop device on each raw block volume.
    for number in range(256):
        make_node(f"/dev/loop{number}", number)
    devices: dict[int, Device] = {}
    listener = socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET)
    listener.bind(str(home / "netlink"))
    listener.listen()
    while True:
        threading.Thread(target=serve_caller, args=(home, devices, listener.accept()[0])).start()


main()
