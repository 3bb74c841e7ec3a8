#!/usr/bin/env bash
# title: every data path and spread over loops: a filesystem under load, a kill, a quiesce, a stop
# disk: 1G
# timeout: 400
# full-timeout: 1800
# kernels: newest 7.2 6.18 6.17 6.16 6.12
. "$(dirname "$0")/lib.sh"

features=$("$qublk" doctor | sed -n 's/.*features \(0x[0-9a-f]*\).*/\1/p') || true
has() { (((features >> $1) & 1)); }
zero_copy=0 auto_buffers=11 per_io_daemon=13 off_daemon=14

# value NAME: from the report in /tmp/show.
value() { awk -v name="$1" '$1 == name { print $NF }' /tmp/show; }

# serves: waits until the load has got more requests through.
serves() {
    local wanted=$(($(load_requests) + 200)) limit=$((SECONDS + 120))
    until (($(load_requests) >= wanted)); do
        load_is_well "$way"
        ((SECONDS < limit)) || fail "the load stands still: $way"
        sleep 0.1
    done
}

# life PATH LOOPS COMMAND...: serves with "qublk local COMMAND", which must use that path on so many loops.
life() {
    local path=$1 loops=$2 signal pid
    shift 2
    way=${*//$store\//}
    dev=$("$qublk" local "$@" --background | awk '{ print $1; exit }')
    [[ $1 != mirror ]] || make_fs ext4 "$dev"
    mount "$dev" /mnt/fs
    # Without pauses its workers use every processor, and so every queue.
    load_begin /mnt/fs 0
    for signal in KILL TERM; do
        serves
        pid=$(server_of "$dev")
        kill "-$signal" "$pid"
        [[ $signal == KILL ]] || within 60 is_gone "$pid"
        "$qublk" local recover "$dev" --background >/dev/null
    done
    serves
    if ((loops > 1)); then within 60 all_loops_serve "$loops"; fi
    load_end
    umount /mnt/fs
    check_fs ext4 "$dev"
    "$qublk" local show "$dev" >/tmp/show
    [[ $(value data) == "$path" && $(value errors) == 0 ]] || fail "$way: $(cat /tmp/show)"
    case $path in
        # A mirror verifies the first read of each block in its own memory.
        *-buffers) (($(value readsIntoRequest) > 0)) && [[ $1 == mirror || $(value readsThroughMemory) == 0 ]] ;;
        *) (($(value readsIntoRequest) == 0 && $(value readsThroughMemory) > 0)) ;;
    esac || fail "$way: $(cat /tmp/show)"
    detach "$dev"
    say "$way: $path on $loops"
}

all_loops_serve() {
    "$qublk" local show "$dev" | grep -E "^loops +$1, with ([1-9][0-9]*,? )+reads and writes"
}

# forced PATH FEATURE LOOPS OPTION...: the life of an image on that path, or its refusal.
forced() {
    local path=$1 feature=$2 loops=$3
    shift 3
    if [[ -z $feature ]] || has "$feature"; then
        life "$path" "$loops" attach "$image" --data-path "$path" "$@"
    else
        expect_code 3 "$qublk" local attach "$image" --data-path "$path" "$@"
        says "lacks the data path $path"
    fi
}

make_store
mkdir -p /mnt/fs
image=$(new_image data.img 64M)
make_fs ext4 "$image"
split=1 relayed=user-copy
if has "$per_io_daemon"; then split=2; fi
if has "$off_daemon"; then relayed=explicit-buffers; fi

forced auto-buffers "$auto_buffers" 2 --loops 2
forced plain-copy '' "$split" --loops 2 --queues 1
life "$relayed" 1 attach "$image" --fetch-loops 1

if [[ $full == 1 ]]; then
    forced auto-buffers "$auto_buffers" 2 --loops 2 --queues 1 --write-copy off
    forced explicit-buffers "$zero_copy" 1
    forced explicit-buffers "$zero_copy" 2 --loops 2 --write-copy off
    forced explicit-buffers "$off_daemon" 2 --loops 2 --fetch-loops 2 --write-copy off
    forced user-copy '' 2 --loops 2
    forced user-copy '' 1 --fetch-loops 2 --queues 2
    forced plain-copy '' 1
    forced plain-copy '' 2 --loops 2 --fetch-loops 1 --request-timeout 60

    id=00000000000000000000000000000001
    for n in 1 2 3; do
        "$qublk" replica format "$store/$n.img" --size 64M --cluster $id --volume $id --replica $n >/dev/null
    done
    life "$relayed" 1 mirror "$store"/{1,2,3}.img --fetch-loops 2
    life plain-copy 1 mirror "$store"/{1,2,3}.img --data-path plain-copy

    say 'loops share memory, and follow an image that grows'
    dev=$(attach --target memory --size 8M --loops 2)
    echo shared | taskset -c 0 dd of="$dev" bs=4k conv=sync oflag=direct status=none
    taskset -c 1 dd if="$dev" bs=4k count=1 iflag=direct status=none | grep -aq shared
    detach "$dev"
    if has "$auto_buffers"; then
        dev=$(attach "$image" --loops 2)
        "$qublk" local resize "$dev" 96M >/dev/null
        for cpu in 0 1; do
            taskset -c $cpu dd if="$dev" of=/dev/null bs=1M skip=95 iflag=direct status=none
        done
        detach "$dev"
    fi
fi
no_io_errors
