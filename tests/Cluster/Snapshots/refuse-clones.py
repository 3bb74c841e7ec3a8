#!/usr/bin/env python3
"""Usage: refuse-clones.py all|later COMMAND...

Runs a command under a seccomp filter that answers FICLONERANGE with EAGAIN, as ZFS does for fresh data.
'all' refuses every clone, and FIEMAP too. 'later' refuses only the ranges that begin at 16 MiB.
"""
import contextlib
import ctypes
import errno
import fcntl
import os
import platform
import select
import struct
import sys

CLONE_RANGE, FIEMAP = 0x4020940D, 0xC020660B
LOAD, EQUAL, RETURN = 0x20, 0x15, 0x06
ALLOW, FAIL, NOTIFY = 0x7FFF0000, 0x00050000, 0x7FC00000
SET_FILTER, NEW_LISTENER = 1, 8
RECEIVE, SEND, CONTINUE = 0xC0502100, 0xC0182101, 1
IOCTL, SECCOMP = {'x86_64': (16, 317), 'aarch64': (29, 277)}[platform.machine()]


def install(on_clone: int, on_map: int, flags: int) -> int:
    steps = [
        (LOAD, 0, 0, 0), (EQUAL, 0, 5, IOCTL), (LOAD, 0, 0, 24),
        (EQUAL, 0, 1, CLONE_RANGE), (RETURN, 0, 0, on_clone),
        (EQUAL, 0, 1, FIEMAP), (RETURN, 0, 0, on_map), (RETURN, 0, 0, ALLOW),
    ]
    code = ctypes.create_string_buffer(b''.join(struct.pack('HBBI', *step) for step in steps))
    program = struct.pack('HP', len(steps), ctypes.addressof(code))
    result: int = ctypes.CDLL(None, use_errno=True).syscall(SECCOMP, SET_FILTER, flags, program)
    if result < 0:
        sys.exit(f'seccomp: {os.strerror(ctypes.get_errno())}')
    return result


def answer(listener: int) -> None:
    request = bytearray(80)
    fcntl.ioctl(listener, RECEIVE, request)
    number, thread, address = struct.unpack_from('QI36xQ', request)
    with open(f'/proc/{thread}/mem', 'rb', buffering=0) as memory:
        _, offset = struct.unpack('qq', os.pread(memory.fileno(), 16, address))
    error, flags = (-errno.EAGAIN, 0) if offset == 16 << 20 else (0, CONTINUE)
    fcntl.ioctl(listener, SEND, struct.pack('QqiI', number, 0, error, flags))


def supervise(listener: int, parent: int) -> None:
    command = os.pidfd_open(parent)
    while command not in select.select([listener, command], [], [])[0]:
        with contextlib.suppress(FileNotFoundError):  # A signal has interrupted the call.
            answer(listener)


if sys.argv[1] == 'all':
    install(FAIL | errno.EAGAIN, FAIL | errno.EOPNOTSUPP, 0)
else:
    # The command keeps this process, so that the test can signal it.
    listening, own = install(NOTIFY, ALLOW, NEW_LISTENER), os.getpid()
    if os.fork() == 0:
        supervise(listening, own)
        sys.exit()
os.execvp(sys.argv[2], sys.argv[2:])
