# Clients that negotiate no block size, against an empty export of more than 65 MiB. Argument: URI.
import os
import select
import sys
import nbd

MIB = 1 << 20


def connect(is_structured=True):
    client = nbd.NBD()
    client.set_uri_allow_local_file(True)
    client.set_request_block_size(False)
    client.set_request_structured_replies(is_structured)
    client.add_meta_context(nbd.CONTEXT_BASE_ALLOCATION)
    client.connect_uri(sys.argv[1])
    return client


h, simple = connect(), connect(False)

# Two connections write alternate bytes of the same blocks at once.
data = os.urandom(200)
writes = [
    (client, client.aio_pwrite(nbd.Buffer.from_bytearray(bytearray(data[i:i + 1])), 4000 + i))
    for i, client in enumerate([h, simple] * 100)
]
for client, cookie in writes:
    while not client.aio_command_completed(cookie):
        client.poll(-1)
assert h.pread(202, 3999) == b"\0" + data + b"\0"

h.flush()
extents = []
h.block_status(MIB, 7, lambda context, offset, entries, error: extents.extend(entries))
assert extents == [8192 - 7, 0, MIB - 8192 + 7, 3], extents

model = bytearray(os.urandom(MIB + 1) * 64)[:64 * MIB]
simple.pwrite(model, 1)
h.zero(MIB + 5, 1001)
model[1000:1005 + MIB] = bytes(MIB + 5)

# A trim drops only the blocks that it covers completely.
h.trim(3, 3 * MIB + 1)
h.trim(8192 + 6, 2 * MIB - 3)
model[2 * MIB - 1:2 * MIB + 8191] = bytes(8192)
try:
    h.zero(MIB, 4 * MIB + 1, nbd.CMD_FLAG_FAST_ZERO)
    raise AssertionError("zeros in part of a block are not fast")
except nbd.Error as error:
    assert error.errno == "ENOTSUP", error

# A client that leaves in the middle of a long reply holds up nobody.
gone = connect()
gone.aio_pread(nbd.Buffer(40 * MIB), 0)
select.select([gone.aio_get_fd()], [], [])
del gone

assert h.pread(64 * MIB, 1) == model
assert simple.pread(3, 64 * MIB) == model[-1:] + bytes(2)
h.shutdown()
simple.shutdown()
