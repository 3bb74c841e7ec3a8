"""Writes the blocks of 4 KiB in which the second of two images differs from the first.

Usage: changed_blocks.py FIRST SECOND
"""
import sys

BLOCK = 4096

with open(sys.argv[1], "rb") as first, open(sys.argv[2], "rb") as second:
    while block := second.read(BLOCK):
        if block != first.read(BLOCK):
            sys.stdout.buffer.write(block)
