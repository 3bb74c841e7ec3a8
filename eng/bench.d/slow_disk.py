"""Serves the image in the argument as a slow file, on the FUSE connection in standard input.

It serves eight requests at a time, each in 10 ms per 32 KiB, and ends with the mount. nbdfuse with nbdkit's
delay filter would not do, because it holds a request back until an earlier one is answered.
"""

import errno
import math
import os
import stat
import struct
import sys
import threading
import time

CHANNELS, STEP_SECONDS, STEP_BYTES, MAX_BYTES = 8, 0.01, 32 << 10, 1 << 20

# The numbers and layouts are those of linux/fuse.h, version 7.28.
FORGET, GETATTR, OPEN, READ, WRITE, INIT, INTERRUPT, BATCH_FORGET = 2, 3, 14, 15, 16, 26, 36, 42
BIG_WRITES, ASYNC_DIO, MAX_PAGES = 1 << 5, 1 << 15, 1 << 22


def answer(image: int, opcode: int, body: memoryview) -> bytes | None:
    if opcode == INIT:
        flags = BIG_WRITES | ASYNC_DIO | MAX_PAGES
        return struct.pack("=4I2H2IH34x", 7, 28, 0, flags, 1024, 1024, MAX_BYTES, 1, MAX_BYTES // 4096)
    if opcode == GETATTR:
        return struct.pack("=Q8x2Q44x2I20x", 3600, 1, os.fstat(image).st_size, stat.S_IFREG | 0o600, 1)
    if opcode == OPEN:
        return bytes(16)
    if opcode not in (READ, WRITE):
        return None
    offset, length = struct.unpack_from("=8xQI", body)
    time.sleep(STEP_SECONDS * math.ceil(length / STEP_BYTES))
    if opcode == READ:
        return os.pread(image, length, offset)
    return struct.pack("=I4x", os.pwrite(image, body[40:], offset))


def serve(image: int) -> None:
    request = memoryview(bytearray(MAX_BYTES + 4096))
    try:
        while os.readv(0, [request]):
            length, opcode, unique = struct.unpack_from("=2IQ", request)
            if opcode in (FORGET, INTERRUPT, BATCH_FORGET):
                continue
            reply = answer(image, opcode, request[40:length])
            if reply is None:
                os.write(0, struct.pack("=IiQ", 16, -errno.ENOSYS, unique))
            else:
                os.writev(0, [struct.pack("=IiQ", 16 + len(reply), 0, unique), reply])
    except OSError as error:
        # The whole process ends, so that no request waits for ever.
        print(f"{sys.argv[1]} is no longer served: {error}", flush=True)
        os._exit(error.errno != errno.ENODEV)


for _ in range(CHANNELS):
    threading.Thread(target=serve, args=[os.open(sys.argv[1], os.O_RDWR)]).start()
