"""Connects the network card of eng/vm to a tap device: tap-relay.py DEVICE SOCKET

On the socket, each frame follows its length, as QEMU's -netdev stream has it. Source: linux/if_tun.h.
"""
import fcntl
import os
import socket
import struct
import sys
import threading

TUNSETIFF, IFF_TAP, IFF_NO_PI = 0x400454CA, 0x2, 0x1000


def send_frames(tap: int, machine: socket.socket) -> None:
    while frame := os.read(tap, 1 << 16):
        machine.sendall(struct.pack(">I", len(frame)) + frame)


def main() -> None:
    tap = os.open("/dev/net/tun", os.O_RDWR)
    fcntl.ioctl(tap, TUNSETIFF, struct.pack("16sH22x", sys.argv[1].encode(), IFF_TAP | IFF_NO_PI))
    listener = socket.socket(socket.AF_UNIX)
    listener.bind(sys.argv[2])
    listener.listen()
    machine = listener.accept()[0]
    threading.Thread(target=send_frames, args=(tap, machine), daemon=True).start()
    frames = machine.makefile("rb")
    while length := frames.read(4):
        os.write(tap, frames.read(int.from_bytes(length, "big")))


main()
