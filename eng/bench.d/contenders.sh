# shellcheck shell=bash
# The servers that eng/bench cluster and eng/bench postgres compare, on this host. All stay up all the time,
# and only one is under load. Source this file from the root of the repository, then call start_contenders.
#
# Like is compared with like: one fio with one connection; images of the same size on the same filesystem,
# written in full, past the page cache; three servers at loopback addresses, or on the links of links.sh.
# There, each client is on the host of its first server.
#   qublk     three daemons, a volume of three replicas, two of which must have a write; TLS between them;
#             reached by vhost-user
#   nbd       such a volume, reached by NBD on a unix socket
#   other     the same with the program $OTHER, if that is given
#   ceph      an RBD image on three OSDs with BlueStore, which all must have a write; no encryption, no cache
#             in the client; reached by librbd within fio
#   plain     one file, which qemu-storage-daemon serves by vhost-user: no copies, no network
#   bare      bare.c: the least work that qublk's protocol needs, reached by NBD. Only with images in memory

# shellcheck source=eng/bench.d/measure.sh
. eng/bench.d/measure.sh
# shellcheck source=eng/bench.d/fio.sh
. eng/bench.d/fio.sh
# shellcheck source=eng/lib/cluster.sh
. eng/lib/cluster.sh
# shellcheck source=eng/lib/debian.sh
. eng/lib/debian.sh
# shellcheck source=eng/lib/qemu.sh
. eng/lib/qemu.sh
# shellcheck source=eng/lib/ceph.sh
. eng/lib/ceph.sh

rounds=${ROUNDS:-3} seconds=${SECONDS_EACH:-4} directory=${DIRECTORY:-/var/tmp}
size_mib=${SIZE_MIB:-512}
read -r -a contenders <<<"${CONTENDERS:-qublk nbd ceph plain}"
qublk=$(realpath "${QUBLK_BINARY:-artifacts/qublk/qublk}")
export QUBLK_NO_NETNS=1
# shellcheck source=eng/bench.d/links.sh
. eng/bench.d/links.sh
nodes=3
files=$(realpath "$(mktemp -d -p "$directory" qublk-bench.XXXXXX)")
run=$(mktemp -d) # The path of a socket has to be short.
cluster=$files/cluster
mkdir "$cluster"
export CEPH_CONF=$run/ceph.conf
# For each contender: its processes, fio's options for it, and its address for NBD clients.
declare -A pids targets uris
started=()

# shellcheck disable=SC2317 # called by the trap
clean_up() {
    local pid
    for pid in ${started[@]+"${started[@]}"}; do kill -KILL "$pid" 2>/dev/null || true; done
    cluster_end
    cluster=$files/other cluster_end
    remove_hosts
    rm -rf "$files" "$run"
}
trap clean_up EXIT
trap 'echo "eng/bench: interrupted" >&2; exit 130' INT
trap 'echo "eng/bench: ended by a signal" >&2; exit 143' TERM

# Some callers of "fail" have their output sent to the log.
exec {errors}>&2
fail() {
    local name pid
    echo "eng/bench: $1"
    for name in "${!pids[@]}"; do
        for pid in ${pids[$name]}; do [[ -d /proc/$pid ]] || echo "a process of $name has ended"; done
    done
    tail -n 20 "$run/log" "$cluster"/?/log || true
    exit 1
} >&"$errors" 2>&1

# within SECONDS WHAT COMMAND...
within() {
    local limit=$((SECONDS + $1)) what=$2
    shift 2
    until "$@" >/dev/null 2>&1; do
        ((SECONDS < limit)) || fail "not within time: $what"
        sleep 0.1
    done
}

# launch CONTENDER COMMAND...: a process of a contender.
launch() {
    local contender=$1
    shift
    "$@" >>"$run/log" 2>&1 &
    pids[$contender]+="${pids[$contender]:+ }$!"
    started+=("$!")
    disown "$!" # No message when it is killed.
}

# peer PROGRAM ARGUMENT...: fio, or a program of Ceph.
peer() {
    local command
    ceph_command_on 0 "$1"
    "${command[@]}" "${@:2}"
}

# ceph_command_on OSD PROGRAM: sets $command, for the host of that OSD.
ceph_command_on() {
    local host=/run/netns/$links-$subnet.84.$(($1 + 1))
    ceph_command "$CEPH" "$2"
    [[ ! -e $host ]] || command=(nsenter "--net=$host" "${command[@]}")
}

# load CONTENDER RW BLOCK DEPTH AREA OPTION...: the report is in $run/fio.CONTENDER.
load() {
    local -a target
    read -r -a target <<<"${targets[$1]}"
    peer fio --name=b "${target[@]}" --rw="$2" --bs="$3" --iodepth="$4" --size="$5" --randseed=7 \
        --lat_percentiles=1 --clat_percentiles=0 --percentile_list=50:99 --output-format=json \
        --output="$run/fio.$1" "${@:6}" >>"$run/log" 2>&1 || fail "fio's $2 of $3 with $1"
}

# Not with zeros: those may be sent in fewer bytes.
fill() { load "$1" write 1M 4 "${size_mib}M" --refill_buffers --end_fsync=1; }

reach_by_nbd() { uris[$1]=$2 targets[$1]="--ioengine=nbd --uri=$2"; }
reach_by_vhost_user() {
    targets[$1]="--ioengine=libblkio --libblkio_driver=virtio-blk-vhost-user --libblkio_path=$2"
}

is_healthy() { node 1 volume show "$1" --json | grep -q '"health": "healthy"'; }

takes_part() { [[ " ${contenders[*]} " == *" $1 "* ]]; }

# attach CONTENDER nbd|vhost-user VOLUME: to the first node.
attach() {
    local name=$1 i
    node 1 volume attach "$3" "--$2" "$run/$name"
    within 60 "volume $3 is healthy" is_healthy "$3"
    if [[ $2 == nbd ]]; then
        reach_by_nbd "$name" "$(cluster_uri 1 "$3")"
    else
        reach_by_vhost_user "$name" "$run/$name"
    fi
    pids[$name]=$(for ((i = 1; i <= nodes; i++)); do cluster_pid "$i"; done | xargs)
} >>"$run/log" 2>&1

# new_volume CONTENDER nbd|vhost-user OPTION...
new_volume() {
    node 1 volume create "$1" --replicas 3 --quorum 2 "${@:3}"
    attach "$1" "$2" "$1"
} >>"$run/log" 2>&1

full_volume() { new_volume "$@" --size "${size_mib}M" && fill "$1"; }

start_daemons() {
    cluster_begin
    within 60 'three voters' cluster_has_voters "$nodes"
} >>"$run/log" 2>&1

start_other() {
    local qublk=$OTHER cluster=$files/other network=$subnet.85
    mkdir "$cluster"
    start_daemons
    full_volume other nbd
    contenders+=(other)
}

cluster_address() { echo "${network:-$subnet.83}.$1"; }

start_plain() {
    local command
    truncate -s "${size_mib}M" "$files/plain"
    qsd_command "$QSD" qemu-storage-daemon
    launch plain "${command[@]}" \
        --blockdev "driver=file,node-name=disk,filename=$files/plain,cache.direct=on,aio=io_uring" \
        --export "type=vhost-user-blk,id=guest,node-name=disk,writable=on,addr.type=unix,addr.path=$run/plain" \
        --nbd-server "addr.type=unix,addr.path=$run/plain.nbd" --export type=nbd,id=nbd,node-name=disk,writable=on
    within 20 'the file is served' test -S "$run/plain.nbd"
    reach_by_nbd plain "nbd+unix:///disk?socket=$run/plain.nbd"
    reach_by_vhost_user plain "$run/plain"
    fill plain
}

ceph_is_up() { peer ceph osd stat | grep -q '3 up'; }

# Without a manager, authentication or logs.
start_ceph() {
    local i id command libraries=$CEPH/usr/lib/x86_64-linux-gnu monitor=v2:$subnet.84.1:3300
    for i in ${LINK:+1 2 3}; do add_host "$subnet.84.$i"; done
    id=$(</proc/sys/kernel/random/uuid)
    cat >"$CEPH_CONF" <<END
[global]
fsid = $id
mon_host = [$monitor]
public_addr = $subnet.84.1
$(printf 'auth_%s_required = none\n' cluster service client)
$(printf 'debug_%s = 0/0\n' ms osd optracker bluestore bluefs bdev rocksdb rbd objecter monc mon paxos auth)
run_dir = $run
log_to_file = false
mon_cluster_log_to_file = false
erasure_code_dir = $libraries/ceph/erasure-code
plugin_dir = $libraries/ceph
osd_class_dir = $libraries/rados-classes
mon_data = $files/ceph/mon
mon_data_avail_crit = 0
osd_data = $files/ceph/\$id
bluestore_block_size = $(((size_mib * 9 / 8 + 2560) << 20))
osd_crush_chooseleaf_type = 0
osd_op_queue = wpq
osd_pool_default_pg_autoscale_mode = off
rbd_cache = false
END
    mkdir -p "$files"/ceph/{0,1,2}
    peer monmaptool --create --addv a "[$monitor]" --fsid "$id" "$run/monmap"
    peer ceph-mon --mkfs -i a --monmap "$run/monmap"
    ceph_command_on 0 ceph-mon
    launch ceph-mon "${command[@]}" --foreground -i a
    for i in 0 1 2; do
        id=$(</proc/sys/kernel/random/uuid)
        peer ceph --connect-timeout 60 osd new "$id"
        peer ceph-osd --mkfs -i "$i" --osd-uuid "$id"
        ceph_command_on "$i" ceph-osd
        launch ceph "${command[@]}" --foreground -i "$i" --public-addr "$subnet.84.$((i + 1))"
    done
    within 120 'three OSDs are up' ceph_is_up
    peer ceph osd pool create rbd 16
    peer rbd create bench --size "${size_mib}M"
    targets[ceph]='--ioengine=rbd --pool=rbd --rbdname=bench --clientname=admin'
    fill ceph
} >>"$run/log" 2>&1

start_bare() {
    gcc -O2 -Wall -Wextra -Werror -o "$run/bare-server" eng/bench.d/bare.c -lcrypto -lisal
    truncate -s "${size_mib}M" "$files"/bare{1,2,3}
    launch bare "$run/bare-server" "$run/bare" "$files"/bare{1,2,3}
    contenders+=(bare)
    reach_by_nbd bare "nbd+unix:///?socket=$run/bare"
    within 20 'bare serves' nbdinfo --size "${uris[bare]}"
    pids[bare]+=" $(pgrep -d ' ' -P "${pids[bare]}")"
    fill bare
}

# Starts the daemons, without volumes, and the peers.
start_contenders() {
    local command
    echo "$(nproc) processors, load average $(cut -d' ' -f1-3 /proc/loadavg), kernel $(uname -r)"
    echo "$size_mib MiB on $(stat -f -c %T "$files"); qublk $("$qublk" --version), $(peer fio --version)"
    peer ceph-osd --version
    qsd_command "$QSD" qemu-storage-daemon
    "${command[@]}" --version | head -n 1
    start_daemons
    if takes_part ceph; then start_ceph; fi
    if takes_part plain; then start_plain; fi
}
