# Fast zeroing on a mirror. Argument: URI.
import sys
import nbd

MIB = 1 << 20
h = nbd.NBD()
h.connect_uri(sys.argv[1])
assert h.can_fast_zero()
h.pwrite(b"\7" * MIB, 0)
try:
    h.zero(MIB, 0, nbd.CMD_FLAG_FAST_ZERO | nbd.CMD_FLAG_NO_HOLE)
except nbd.Error as error:
    assert error.errno == "ENOTSUP", error
else:
    raise AssertionError("not refused")
assert h.pread(MIB, 0) == b"\7" * MIB
h.zero(MIB, 0, nbd.CMD_FLAG_NO_HOLE)
assert h.pread(MIB, 0) == bytes(MIB)
h.pwrite(b"\7" * MIB, 0)
h.zero(MIB, 0, nbd.CMD_FLAG_FAST_ZERO)
assert h.pread(MIB, 0) == bytes(MIB)
h.shutdown()
print("fast or refused")
