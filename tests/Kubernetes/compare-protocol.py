"""Checks that our definitions are part of those in the kubelet: compare-protocol.py DESCRIPTOR_SET KUBELET"""
import re
import sys
import zlib
from collections.abc import Iterator
from pathlib import Path

# For each kind of definition in descriptor.proto: the fields that must be equal, and those that hold definitions.
KINDS: dict[str, tuple[list[int], dict[int, str]]] = {
    "file": ([], {4: "message", 6: "service"}),
    "message": ([], {2: "field", 3: "message", 4: "enum"}),
    "field": ([3, 4, 5, 6, 9], {}),
    "enum": ([], {2: "value"}),
    "value": ([2], {}),
    "service": ([], {2: "method"}),
    "method": ([2, 3], {}),
}


def varint(data: bytes, at: int) -> tuple[int, int]:
    end = next(place for place in range(at, len(data)) if data[place] < 128) + 1
    return sum((byte & 127) << (7 * shift) for shift, byte in enumerate(data[at:end])), end


def fields(data: bytes) -> Iterator[tuple[int, bytes]]:
    at = 0
    while at < len(data):
        key, at = varint(data, at)
        number, end = varint(data, at)
        start, at = (end, end + number) if key & 7 == 2 else (at, end)
        yield key >> 3, data[start:at]


def definitions(data: bytes, kind: str = "file", path: str = "") -> Iterator[str]:
    compared, children = KINDS[kind]
    if kind != "file":
        own = dict(fields(data))
        path += "." + own[1].decode()
        yield f"{path} {[own.get(number) for number in compared]}"
    for number, value in fields(data):
        if number in children:
            yield from definitions(value, children[number], path)


def file_in(program: bytes, package: bytes) -> bytes:
    """A Go program has its descriptors plain or compressed. Each ends with its syntax."""
    start = bytes([0x12, len(package)]) + package
    for packed in re.finditer(b"\x1f\x8b\x08", program):
        try:
            plain = zlib.decompressobj(31).decompress(program[packed.start():packed.start() + 65536])
        except zlib.error:
            continue
        if start in plain:
            return plain
    at = program.index(start)
    return program[at:program.index(b"b\x06proto3", at)]


kubelet = Path(sys.argv[2]).read_bytes()
for _, ours in fields(Path(sys.argv[1]).read_bytes()):
    name = dict(fields(ours))[2]
    wanted = set(definitions(ours))
    if wrong := wanted - set(definitions(file_in(kubelet, name))):
        sys.exit("the kubelet defines these otherwise:\n" + "\n".join(sorted(wrong)))
    print(f"{name.decode()}: the kubelet has all {len(wanted)} definitions")
