"""A client that keeps 128 long requests queued at a volume of 4 GiB, until it is killed.

Arguments: vhost-user|nbd SOCKET read|write MEBIBYTES. Each request begins at offset 0.
"""
import ctypes
import mmap
import os
import select
import socket
import struct
import sys
import threading
from collections.abc import Sequence

DEPTH = 128
frontend, path, operation, mebibytes = sys.argv[1:]
writes, length = operation == 'write', int(mebibytes) << 20
link = socket.socket(socket.AF_UNIX)
link.connect(path)


def nbd() -> None:
    def discard_replies() -> None:
        space = bytearray(1 << 20)
        while link.recv_into(space):
            pass

    link.sendall(struct.pack('>I8sII', 3, b'IHAVEOPT', 1, 0))
    threading.Thread(target=discard_replies, daemon=True).start()
    request = struct.pack('>IHHQQI', 0x25609513, 0, writes, 0, 0, length) + b'x' * (length * writes)
    while True:
        link.sendall(request)


def vhost_user() -> None:
    def tell(request: int, *words: int, files: Sequence[int] = ()) -> None:
        link.sendmsg([struct.pack(f'<III{len(words)}Q', request, 1, 8 * len(words), *words)],
                     [(socket.SOL_SOCKET, socket.SCM_RIGHTS, struct.pack('i', file)) for file in files])

    # All requests share one indirect table, whose segments all name one buffer.
    available, used, table, header, status, data = range(0x1000, 0x7000, 0x1000)
    has_next, is_writable, is_indirect = 1, 2, 4
    segment = min(length, 32 << 20)
    libc = ctypes.CDLL(None)
    file, kick, call = os.memfd_create('guest'), libc.eventfd(0, 0), libc.eventfd(0, 0)
    os.write(file, bytes(data) + b'x' * segment)
    memory = mmap.mmap(file, 0)
    chain = [(header, 16, has_next), *[(data, segment, has_next | is_writable * (not writes))] * (length // segment),
             (status, 1, is_writable)]
    for index, descriptor in enumerate(chain):
        struct.pack_into('<QIHH', memory, table + 16 * index, *descriptor, index + 1)
    for head in range(DEPTH):
        struct.pack_into('<QIHH', memory, 16 * head, table, 16 * len(chain), is_indirect, 0)
        struct.pack_into('<H', memory, available + 4 + 2 * head, head)
    memory[header] = writes
    tell(2, 1 << 32 | 1 << 28 | 1 << 9)  # SET_FEATURES: version 1, indirect tables and the flush
    tell(5, 1, 0, len(memory), 0, 0, files=[file])  # SET_MEM_TABLE
    tell(8, DEPTH << 32)  # SET_VRING_NUM
    tell(9, 0, 0, used, available, 0)  # SET_VRING_ADDR
    tell(13, 0, files=[call])  # SET_VRING_CALL
    tell(12, 0, files=[kick])  # SET_VRING_KICK
    words = memoryview(memory).cast('H')
    while True:
        assert memory[status] == 0, 'a request has failed'
        words[available // 2 + 1] = (words[used // 2 + 1] + DEPTH) & 0xFFFF
        os.write(kick, struct.pack('Q', 1))
        assert select.select([call, link], [], [])[0] == [call], 'the daemon has closed the socket'
        os.read(call, 8)


{'nbd': nbd, 'vhost-user': vhost_user}[frontend]()
