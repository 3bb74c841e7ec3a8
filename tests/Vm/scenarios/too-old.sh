#!/usr/bin/env bash
# title: a kernel whose io_uring is too old: doctor calls it unusable, and an export does fail
# memory: 512M
# modules: nbd
# kernels: 5.10
. "$(dirname "$0")/lib.sh"

expect_code 3 "$qublk" doctor --need nbd
says 'failed   connections'
says 'use Linux 6.1 or later'
says 'verdict: unusable'
truncate -s 8M /tmp/disk.img
expect_code 1 "$qublk" local export /tmp/disk.img --nbd /tmp/disk.nbd
says 'provided buffers'
