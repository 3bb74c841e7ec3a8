#!/usr/bin/env bash
# title: in steady state nothing is allocated, and reads are not copied
# disk: 1G
# timeout: 400
# kernels: newest 7.2 6.18 6.16
. "$(dirname "$0")/lib.sh"

make_store
image=$(new_image data.img 256M)

load() {
    run_fio --name=load --filename="$dev" --ioengine=libaio --direct=1 --iodepth=32 --rw=randrw \
        --bs=4k --size=256M --number_ios="$1" --norandommap
}

# allocates_nothing WHAT
allocates_nothing() {
    local before after requests served
    load 3000
    before=$(field "$dev" loopAllocatedBytes)
    requests=$(($(field "$dev" reads) + $(field "$dev" writes)))
    load 12000
    after=$(field "$dev" loopAllocatedBytes)
    served=$(($(field "$dev" reads) + $(field "$dev" writes) - requests))
    ((served >= 10000)) || fail "$1: only $served requests"
    ((before > 0 && after == before)) || fail "$1: $((after - before)) bytes allocated over $served requests"
    say "$1: 0 bytes allocated over $served requests"
}

for options in '--loops 2 --queues 1' '--fetch-loops 1' '--data-path plain-copy'; do
    # shellcheck disable=SC2086
    dev=$(attach "$image" $options)
    allocates_nothing "$options"
    detach "$dev"
done

dev=$(attach "$image")
allocates_nothing 'defaults'
reads=$(field "$dev" reads)
[[ $(field "$dev" readsIntoRequest) == "$reads" ]] || fail 'a read did not go straight to its pages'
[[ $(field "$dev" readsThroughMemory) == 0 ]] || fail 'a read was copied'
[[ $(field "$dev" writesFromCopy) == $(field "$dev" writes) ]] || fail 'a write was not copied'
say "$reads reads, all into the request's own pages"
detach "$dev"
