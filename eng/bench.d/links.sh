# shellcheck shell=bash
# If LINK is a rate of tc, such as 1gbit, each host of a benchmark gets a network namespace, and a link of that
# rate to one switch. Source this file after eng/lib/cluster.sh. Addresses lie in 10.97.0.0/16.

links=qublk-bench-$$

# set_link ADDRESS RATE: in both directions.
set_link() {
    local shape=(root tbf rate "$2" burst 256k latency 20ms)
    tc -n "$links-$1" qdisc replace dev eth0 "${shape[@]}"
    tc -n "$links-switch" qdisc replace dev "to${1#10.97.}" "${shape[@]}"
}

# add_host ADDRESS
add_host() {
    local host=$links-$1 switch=$links-switch port=to${1#10.97.}
    if [[ ! -e /run/netns/$switch ]]; then
        ip netns add "$switch"
        ip -n "$switch" link add bridge up type bridge
    fi
    ip netns add "$host"
    ip -n "$switch" link add "$port" up master bridge type veth peer name eth0 netns "$host"
    ip -n "$host" address add "$1/16" dev eth0
    ip -n "$host" link set eth0 up
    ip -n "$host" link set lo up
    set_link "$1" "$LINK"
}

remove_hosts() {
    local path
    for path in "/run/netns/$links"-*; do [[ ! -e $path ]] || ip netns delete "${path##*/}"; done
}

# The first two numbers of the hosts' addresses.
subnet=127.0
if [[ -n ${LINK:-} ]]; then
    # shellcheck disable=SC2034 # for the caller
    subnet=10.97
    unset QUBLK_NO_NETNS
    cluster_namespace() { echo "$links-$(cluster_address "$1")"; }
    cluster_wire() {
        local i
        for ((i = 1; i <= ${nodes:?}; i++)); do add_host "$(cluster_address "$i")"; done
    }
fi
