# shellcheck shell=bash
# A cluster on one host: daemons of qublk, each with directories of its own, and as root each in a network
# namespace of its own, with a link to every other one. Source this file; it only defines functions.
#
# Set before: qublk (the program), cluster (an empty directory), nodes (how many); optionally cluster_limit
# (seconds in which a daemon must answer, default 30).

cluster_names=(none alpha beta gamma delta epsilon zeta eta theta)

# Whether nodes can be kept apart by namespaces.
cluster_is_apart() { [[ $EUID == 0 && -z ${QUBLK_NO_NETNS:-} ]] && ip netns list >/dev/null 2>&1; }

# address I
cluster_address() { if [[ -e $cluster/apart ]]; then echo "10.97.83.$1"; else echo "127.0.83.$1"; fi; }

cluster_namespace() { echo "qublk-$(basename "$cluster")-$1"; }

# in_node I COMMAND...: runs in the node's network namespace, if it has one. No mount namespace: with one, a
# daemon would hold every filesystem that was mounted when it started, even those on its own devices.
in_node() {
    local i=$1
    shift
    if [[ -e $cluster/apart ]]; then nsenter --net="/run/netns/$(cluster_namespace "$i")" "$@"; else "$@"; fi
}

# node I VERB...: runs a command against the daemon of a node.
node() {
    local i=$1
    shift
    QUBLK_RUN_DIR=$cluster/$i/run "$qublk" "$@"
}

# cluster_uri I VOLUME: prints the URI of a volume's NBD export, as a node knows it.
cluster_uri() { node "$1" volume show "$2" --json | sed -n 's/^ *"nbd": "\(nbd[a-z+]*:\/\/[^"]*\)".*/\1/p'; }

# cluster_has_voters COUNT
cluster_has_voters() { node 1 node list | grep -c -E ' (leader|voter) ' | grep -qx "$1"; }

# Namespaces, and a pair of interfaces for every two of them.
cluster_wire() {
    local i j a b
    for ((i = 1; i <= nodes; i++)); do
        a=$(cluster_namespace "$i")
        ip netns add "$a"
        ip -n "$a" link set lo up
        ip -n "$a" address add "10.97.83.$i/32" dev lo
    done
    for ((i = 1; i <= nodes; i++)); do
        for ((j = i + 1; j <= nodes; j++)); do
            a=$(cluster_namespace "$i") b=$(cluster_namespace "$j")
            ip -n "$a" link add "to$j" type veth peer name "to$i" netns "$b"
            ip -n "$a" link set "to$j" up
            ip -n "$b" link set "to$i" up
            ip -n "$a" route add "10.97.83.$j/32" dev "to$j" src "10.97.83.$i"
            ip -n "$b" route add "10.97.83.$i/32" dev "to$i" src "10.97.83.$j"
        done
    done
}

# cluster_spawn I NAME VERB...: starts the program on a node, and records its process ID in I/NAME.pid.
cluster_spawn() {
    # In a subshell, so that bash prints no message when the process is killed.
    (
        trap - ERR
        # shellcheck disable=SC2016 # for the inner shell
        in_node "$1" env QUBLK_RUN_DIR="$cluster/$1/run" QUBLK_VOLATILE=on setsid sh -c 'echo $$ >"$0" && exec "$@"' \
            "$cluster/$1/$2.pid" "$qublk" "${@:3}" >>"$cluster/$1/log" 2>&1 &
    )
}

# cluster_start I...: starts the daemons of nodes, and waits until they answer.
cluster_start() {
    local i limit=$((SECONDS + $# * ${cluster_limit:-30}))
    for i; do
        mkdir -p "$cluster/$i/run"
        rm -f "$cluster/$i/run/admin.sock"
        cluster_spawn "$i" daemon serve --data "$cluster/$i/data" --listen "$(cluster_address "$i")" --log text
    done
    for i; do
        until [[ -S $cluster/$i/run/admin.sock ]] && node "$i" status >/dev/null 2>&1; do
            if ((SECONDS > limit)); then
                cat "$cluster/$i/log" >&2
                echo "the daemon of node $i does not answer" >&2
                return 1
            fi
            sleep 0.1
        done
    done
}

# cluster_agent I: starts the drill agent of a node. Export QUBLK_DRILLS before the daemons start.
cluster_agent() {
    # The file's name shows cluster_pid that the process is this cluster's.
    [[ -e $cluster/agents.json ]] || echo '{}' >"$cluster/agents.json"
    cluster_spawn "$1" agent drill agent --config "$cluster/agents.json"
    local limit=$((SECONDS + ${cluster_limit:-30}))
    until [[ -S $cluster/$1/run/drill.sock ]]; do
        ((SECONDS <= limit)) || { echo "the drill agent of node $1 does not start" >&2; return 1; }
        sleep 0.02
    done
}

# cluster_pid I [agent]: prints the recorded ID of a node's daemon or agent, or nothing if that has ended. The ID
# may belong to another process by now.
cluster_pid() {
    local pid
    if read -r pid 2>/dev/null <"$cluster/$1/${2:-daemon}.pid" && grep -qsF "$cluster/" "/proc/$pid/cmdline"; then
        echo "$pid"
    fi
}

# cluster_signal SIGNAL I
cluster_signal() { kill "-$1" "$(cluster_pid "$2")"; }

# cluster_begin: starts all daemons and joins them into one cluster by token.
cluster_begin() {
    local i token
    if cluster_is_apart; then
        : >"$cluster/apart"
        cluster_wire
    fi
    # shellcheck disable=SC2046 # one word for each node
    cluster_start $(seq "$nodes")
    node 1 node init --address "$(cluster_address 1)" --name "${cluster_names[1]}"
    ((nodes > 1)) || return 0
    token=$(node 1 token create --uses $((nodes - 1)) --json | sed -n 's/^ *"token": "\(.*\)",*$/\1/p')
    for ((i = 2; i <= nodes; i++)); do
        node "$i" node join "$token" --address "$(cluster_address "$i")" --name "${cluster_names[$i]}"
    done
}

# cluster_cut I J and cluster_heal I J: cut and restore the link between two nodes.
cluster_cut() { ip -n "$(cluster_namespace "$1")" link set "to$2" down; }
cluster_heal() {
    ip -n "$(cluster_namespace "$1")" link set "to$2" up
    ip -n "$(cluster_namespace "$1")" route replace "10.97.83.$2/32" dev "to$2" src "10.97.83.$1"
    ip -n "$(cluster_namespace "$2")" route replace "10.97.83.$1/32" dev "to$1" src "10.97.83.$2"
}

# cluster_end: removes everything except the directory.
cluster_end() {
    local i pid
    for ((i = 1; i <= nodes; i++)); do
        for pid in $(cluster_pid "$i" agent) $(cluster_pid "$i"); do kill -9 "$pid" 2>/dev/null || true; done
        ! [[ -e $cluster/apart ]] || ip netns delete "$(cluster_namespace "$i")" 2>/dev/null || true
    done
}
