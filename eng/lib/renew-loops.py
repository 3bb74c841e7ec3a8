"""Makes each free loop device anew that a disk in a file has left without discards.

The kernel keeps that limit for the device's next user, and recent ones refuse to raise it. Source: linux/loop.h.
"""
import errno
import fcntl
from pathlib import Path

LOOP_CTL_ADD, LOOP_CTL_REMOVE = 0x4C80, 0x4C81

with open("/dev/loop-control", "rb") as control:
    for queue in Path("/sys/block").glob("loop*/queue"):
        if int((queue / "discard_max_bytes").read_text()) == 0 < int((queue / "discard_max_hw_bytes").read_text()):
            number = int(queue.parent.name.removeprefix("loop"))
            try:
                fcntl.ioctl(control, LOOP_CTL_REMOVE, number)
                fcntl.ioctl(control, LOOP_CTL_ADD, number)
            except OSError as failure:
                if failure.errno not in (errno.EBUSY, errno.EEXIST):
                    raise
