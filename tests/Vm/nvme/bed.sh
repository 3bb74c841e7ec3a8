# shellcheck shell=bash
# Three nodes on this machine, and a virtual machine as their NVMe host. Each has a network namespace of its own;
# the fourth namespace routes between them. The daemons are not emulated, so the host's pauses are real.
# Source this file from the top of the checkout, as root, and call bed_begin.
# shellcheck source=eng/lib/prereq.sh
. eng/lib/prereq.sh
# shellcheck source=eng/lib/cluster.sh
. eng/lib/cluster.sh

need_packages nvme:nvme-cli nft:nftables ip:iproute2 jq:jq busybox:busybox-static fio:fio mkfs.ext4:e2fsprogs
# shellcheck disable=SC2034 # for cluster.sh
qublk=$(realpath "${QUBLK_BINARY:-artifacts/qublk/qublk}") nodes=3
host_address=10.97.84.2
host_name=nqn.2014-08.org.nvmexpress:uuid:6f0c8a52-3d1e-4b7a-9c55-0e2f6d4a8b13
export QUBLK_NVME=on QUBLK_LOOPS=2 QUBLK_STATUS_TIMEOUT=2s

say() { printf -- '--- %3d s: %s\n' "$SECONDS" "$*"; }

fail() {
    echo "FAILED: $*" >&2
    tail -n 25 "$cluster"/?/log >&2 || true
    exit 1
}

# within SECONDS COMMAND...: waits until the command succeeds.
within() {
    local limit=$((SECONDS + $1))
    until "${@:2}" >/dev/null 2>&1; do
        ((SECONDS < limit)) || fail "not within time: ${*:2}"
        sleep 0.3
    done
}

# host LINE: runs a line in the host's one shell, which has the functions of host.sh.
host() {
    local line
    echo "$*" >&"$to_host"
    while IFS= read -r -t 300 -u "$from_host" line; do
        if [[ $line == 'host: done' ]]; then return 0; fi
        printf '%s\n' "$line"
    done
    fail "on the host: $*"
}

# shown VOLUME FILTER [NODE]: a part of the volume's JSON. It fails if that is false or null.
shown() { node "${3:-1}" volume show "$1" --json | jq -er "$2"; }

is_stopped() { [[ -z $(cluster_pid "$1") ]]; }

# isolate I ADDRESSES: a node silently drops all packets from and to these, until rejoin I.
isolate() {
    in_node "$1" nft "table ip fault {
        chain in { type filter hook input priority 0; iif != lo ip saddr $2 drop; };
        chain out { type filter hook output priority 0; oif != lo ip daddr $2 drop; }; }"
}

rejoin() { in_node "$1" nft delete table ip fault; }

bed_end() {
    if [[ -n ${machine:-} ]]; then kill "$machine" 2>/dev/null || true; fi
    if [[ -n ${terminal:-} ]]; then kill "$terminal" 2>/dev/null || true; fi
    nodes=4 cluster_end
    wait
    rm -rf "$cluster"
}

# bed_begin KERNEL
bed_begin() {
    local i router
    # What the machine needs cannot be fetched from within its namespace.
    eng/vm --kernel "$1" --modules nvme-tcp -- true || exit
    cluster=$(mktemp -d "${TMPDIR:-/tmp}/nvme.XXXXXX")
    trap bed_end EXIT
    router=$(cluster_namespace 4)
    cluster_begin >/dev/null
    ip netns add "$router"
    ip -n "$router" tuntap add host mode tap
    ip -n "$router" address add 10.97.84.1/24 dev host
    ip -n "$router" link set host up
    in_node 4 sh -c 'echo 1 >/proc/sys/net/ipv4/ip_forward'
    for i in 1 2 3; do
        ip -n "$router" link add "to$i" up type veth peer name to4 netns "$(cluster_namespace "$i")"
        ip -n "$router" route add "$(cluster_address "$i")" dev "to$i"
        in_node "$i" ip link set to4 up
        in_node "$i" ip route add 10.97.84.0/24 via 10.97.84.1 dev to4 onlink
    done
    host_begin "$1"
    within 60 cluster_has_voters 3
}

# host_begin KERNEL: boots the host, which remembers nothing of an earlier boot.
host_begin() {
    local router
    router=$(cluster_namespace 4)
    rm -f "$cluster/in" "$cluster/out"
    nsenter --net="/run/netns/$router" eng/vm --kernel "$1" --modules nvme-tcp --strict-log --timeout 3600 \
        --net "tap:host,$host_address/24" --env "HOST_NAME=$host_name" -- \
        busybox nc -l -p 23 -e tests/Vm/nvme/host.sh &
    machine=$!
    mkfifo "$cluster/in" "$cluster/out"
    # shellcheck disable=SC2016 # for the inner shell
    nsenter --net="/run/netns/$router" timeout 3600 sh -c 'until busybox nc "$0" 23; do sleep 0.5; done' \
        "$host_address" <"$cluster/in" >"$cluster/out" 2>/dev/null &
    terminal=$!
    exec {to_host}>"$cluster/in" {from_host}<"$cluster/out"
    say "the host runs Linux $(host uname -r)"
}

# Ends the host, and fails if its kernel has logged a bug.
host_end() {
    echo exit 0 >&"$to_host"
    wait "$machine" || fail 'the host did not end well'
    kill "$terminal" 2>/dev/null || true
    exec {to_host}>&- {from_host}<&-
    machine='' terminal=''
}
