"""Keeps a loop device on a FUSE file of nbd-driver.py: loop-holder.py FILE BLOCK_BYTES

For each line of input, it gives the device the file's size and prints the device's number. The driver cannot do
that itself: a process that waits for its own FUSE file does not end when it is killed. Source: linux/loop.h.
"""
import errno
import fcntl
import os
import socket
import struct
import sys

LOOP_SET_CAPACITY, LOOP_CONFIGURE, LOOP_GET_FREE, AUTOCLEAR = 0x4C07, 0x4C0A, 0x4C82, 4


def take_loop(backing: int, block: int) -> tuple[int, int]:
    """The other nodes take their loop devices from the same kernel."""
    while True:
        with open("/dev/loop-control", "rb") as control:
            number = fcntl.ioctl(control, LOOP_GET_FREE)
        loop = os.open(f"/dev/loop{number}", os.O_RDWR)
        try:
            fcntl.ioctl(loop, LOOP_CONFIGURE, struct.pack("=II52xI240x", backing, block, AUTOCLEAR))
            return number, loop
        except OSError as failure:
            os.close(loop)
            if failure.errno != errno.EBUSY:
                raise


def main() -> None:
    backing = os.open(sys.argv[1], os.O_RDWR)
    number, loop = take_loop(backing, int(sys.argv[2]))
    # The daemon would count an open descriptor as a user of the device. One in an unread message keeps it too.
    ends = socket.socketpair()
    socket.send_fds(ends[0], [b"loop"], [loop])
    os.close(loop)
    for _ in sys.stdin:
        os.fstat(backing)
        with open(f"/dev/loop{number}", "rb") as device:
            fcntl.ioctl(device, LOOP_SET_CAPACITY)
        print(number, flush=True)


main()
