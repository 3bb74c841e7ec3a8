# shellcheck shell=bash
# What every scenario uses. A scenario runs as root in the VM (or on a host with ublk), has the
# scratch disks of its header as /dev/vda, /dev/vdb, ..., and ends with 0 only if all is well.
#
# Environment: QUBLK (the program), SEED (for everything random), FULL (1: the full counts).
set -eEuo pipefail

root=$(cd "$(dirname "${BASH_SOURCE[0]}")/../../.." && pwd)
qublk=${QUBLK:-$root/artifacts/qublk/qublk}
guest=$root/artifacts/guest/qublk-guest
seed=${SEED:-1}
full=${FULL:-0}
store=/mnt/store
# An emulated daemon that is healthy may need longer than the default.
export QUBLK_STATUS_TIMEOUT=2s
# Some scenarios keep a node in memory.
export QUBLK_VOLATILE=on

# With the time since the beginning.
say() { printf -- '--- %3d s: %s\n' "$SECONDS" "$*"; }

fail() {
    printf 'FAILED: %s\n' "$*" >&2
    dmesg | sed '1,/vm: running the command/d' | tail -n 30 >&2
    exit 1
}

trap 'fail "line $LINENO: $BASH_COMMAND"' ERR

# pick SMOKE FULL: the count for this run.
pick() { if [[ $full == 1 ]]; then echo "$2"; else echo "$1"; fi; }

# make_store [FS] [MOUNT OPTIONS]: a filesystem for images on the first scratch disk.
make_store() {
    local fs=${1:-ext4} options=${2:-defaults}
    case $fs in
        ext4) mkfs.ext4 -q -F /dev/vda ;;
        *)
            modprobe "$fs" 2>/dev/null || true
            "mkfs.$fs" -q -f /dev/vda
            ;;
    esac
    mkdir -p "$store"
    mount -t "$fs" -o "$options" /dev/vda "$store"
}

# new_image NAME SIZE: prints the path of a new image.
new_image() {
    truncate -s "$2" "$store/$1"
    echo "$store/$1"
}

# attach ARG...: starts a serving process, prints the device paths, one a line.
attach() { "$qublk" local attach --background "$@" | awk '{print $1}'; }

detach() { "$qublk" local detach "$@" >/dev/null; }

# number DEVICE: 3 for /dev/ublkb3.
number() { echo "${1#/dev/ublkb}"; }

# member NAME: the first value of that name in the JSON on the standard input.
member() { sed -n "s/^ *\"$1\": \"\\{0,1\\}\\([^\",]*\\).*/\\1/p" | head -n 1; }

# field DEVICE NAME: a number from the device's report.
field() { "$qublk" local show "$1" --json | member "$2"; }

# server_of DEVICE: the ID of its process, without the time that the program takes to start.
server_of() { member pid <"/run/qublk/local/$(number "$1").json"; }

# expect_code CODE COMMAND...: the command must end with the code, its messages go to $message.
expect_code() {
    local want=$1 got=0
    shift
    message=$("$@" 2>&1) || got=$?
    [[ $got == "$want" ]] || fail "'$*' ended with $got, not $want: $message"
}

# within SECONDS COMMAND...: waits until the command succeeds.
within() {
    local limit=$((SECONDS + $1)) tries=0
    shift
    until "$@" >/dev/null 2>&1; do
        ((SECONDS < limit)) || fail "not within time: $*"
        # Each try takes processor time from the awaited work.
        if ((++tries < 3)); then sleep 0.2; else sleep 0.8; fi
    done
}

# allow_hung_tasks and forbid_hung_tasks: requests to a device wait until a killed server or daemon returns, and the
# kernel would report them. Under emulation, a start with the JIT compiler can take longer than its limit.
allow_hung_tasks() { echo 0 >/proc/sys/kernel/hung_task_timeout_secs; }
forbid_hung_tasks() { echo 30 >/proc/sys/kernel/hung_task_timeout_secs; }

# is_gone PID
is_gone() { [[ ! -d /proc/$1 ]]; }

# says TEXT: the last expect_code must have said it.
says() { [[ $message == *"$1"* ]] || fail "expected '$1' in: $message"; }

# tree_sums DIR: a checksum of every file, by path. Under emulation, MD5 takes a third of the time of SHA-256.
tree_sums() { (cd "$1" && find . -type f -print0 | sort -z | xargs -0 md5sum); }

# has_sums DIR FILE: the device under DIR, not the page cache, holds the tree whose tree_sums are in FILE.
has_sums() {
    sync --file-system "$1" && echo 3 >/proc/sys/vm/drop_caches && tree_sums "$1" | cmp - "$2"
}

# are_equal FILE FILE...
are_equal() {
    local file
    (($# > 1)) || return 1
    for file in "${@:2}"; do cmp "$1" "$file" || return 1; done
}

make_fs() {
    case $1 in
        ext4) mkfs.ext4 -q -F "$2" ;;
        *)
            modprobe "$1" 2>/dev/null || true
            "mkfs.$1" -q -f "$2"
            ;;
    esac
}

check_fs() {
    case $1 in
        ext4) e2fsck -fn "$2" >/tmp/fsck.log 2>&1 ;;
        xfs) xfs_repair -n "$2" >/tmp/fsck.log 2>&1 ;;
        btrfs) btrfs check --readonly "$2" >/tmp/fsck.log 2>&1 ;;
    esac || fail "fsck of $1 on $2: $(cat /tmp/fsck.log)"
}

# no_io_errors: the kernel reported no failed I/O since the boot.
no_io_errors() {
    if dmesg | grep -E 'I/O error|Buffer I/O|EXT4-fs error|XFS .*[Ee]rror|BTRFS.*error'; then
        fail 'the kernel reported I/O errors'
    fi
}

# hide_host_units: the machine runs on the host's files, and its systemd must start nothing that the host
# happens to have installed.
hide_host_units() {
    local directory
    for directory in /etc/systemd/system /lib/systemd/system/*.wants; do mount -t tmpfs none "$directory"; done
    ln -s ../systemd-journald.service /lib/systemd/system/sysinit.target.wants
    export SYSTEMD_GENERATOR_PATH=/run/generators
    mkdir "$SYSTEMD_GENERATOR_PATH"
    ln -s /lib/systemd/system-generators/systemd-fstab-generator "$SYSTEMD_GENERATOR_PATH"
}

# run_fio ARG...: fio with its report on failure. With randrepeat, fio 3.33 ignores the seed.
run_fio() {
    fio --output=/tmp/fio.log --verify_state_save=0 --randseed="$seed" --randrepeat=0 "$@" || {
        cat /tmp/fio.log >&2
        fail "fio $*"
    }
}

# verify_fio ARG...: it also reads back what it writes: the number of this run, and the offset. By fio's checksums
# a block of an earlier run would pass.
fio_runs=0
verify_fio() { run_fio --verify=pattern --verify_pattern="\"run $((++fio_runs))\"%o" --verify_fatal=1 "$@"; }

# load_begin DIRECTORY [PAUSE]: writes, reads and flushes a file there with direct I/O until load_end. Each write
# has a number of its own, and is read back before it is overwritten. An error or a wrong block ends the load.
# Its workers pause for up to PAUSE ms; the default leaves the processors time for what happens meanwhile.
load_begin() {
    rm -f /tmp/load /tmp/load.*
    dd if=/dev/zero of="$1/load" bs=1M count=8 oflag=direct conv=fsync status=none
    "$guest" volume-work "$1/load" /tmp/load "$seed" "${2:-$(pick 800 200)}" >/tmp/load.log 2>&1 &
    load=$! load_directory=$1
    load_device=$(findmnt --noheadings --output SOURCE --target "$1")
}

# load_check DIRECTORY: the load's file there has every write that was acknowledged.
load_check() { "$guest" volume-check "$1/load" /tmp/load acknowledged || fail "writes are lost in $1"; }

# load_is_well WHAT: the load has met no error until now.
load_is_well() { kill -0 "$load" 2>/dev/null || { cat /tmp/load.log >&2; fail "the load ended: $*"; }; }

load_end() {
    touch /tmp/load.stop
    wait "$load" || { cat /tmp/load.log >&2; fail 'the load met an error'; }
    load_check "$load_directory"
}

# load_fails TEXT: waits until the load ends by itself, with that in its message.
load_fails() {
    within 60 is_gone "$load"
    if wait "$load" || ! grep -q "$1" /tmp/load.log; then fail "the load did not fail so: $(cat /tmp/load.log)"; fi
}

# load_requests: the total requests that the device of the load has completed.
load_requests() { awk '{ print $1 + $5 }' "/sys/class/block/${load_device#/dev/}/stat"; }

load_is_in_flight() { grep -q '[1-9]' "/sys/class/block/${load_device#/dev/}/inflight"; }

# kill_in_flight PID: kills the server of the load's device while it has requests, which a light load leaves to chance.
kill_in_flight() {
    kill -STOP "$1"
    within 30 load_is_in_flight
    kill -KILL "$1"
}

# load_goes_on WHAT: checks that the load keeps completing requests.
load_goes_on() {
    local wanted=$(($(load_requests) + 300)) limit=$((SECONDS + 120))
    until (($(load_requests) >= wanted)); do
        load_is_well "$1"
        ((SECONDS < limit)) || fail "the load stands still: $1"
        sleep 0.5
    done
    say "goes on: $1"
}
