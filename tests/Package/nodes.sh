# shellcheck shell=bash
# The installed program's main job, inside the clean root directory: three daemons keep a volume.
# Node 1 has the installed settings and the default directories; the others stand for other hosts.
# shellcheck source=tests/Package/checks.sh
. /tests/checks.sh

daemons=()

socket_of() { if (($1 == 1)); then echo /run/qublk/admin.sock; else echo "/run/node$1/admin.sock"; fi; }

# on NODE ARGUMENT...
on() { QUBLK_SOCKET=$(socket_of "$1") qublk "${@:2}"; }

# start_node NODE [PROGRAM]: starts the command of the installed unit, or another program with its arguments.
start_node() {
    local command options=()
    read -ra command < <(sed -n 's/^ExecStart=//p' /usr{,/local}/lib/systemd/system/qublk.service 2>/dev/null)
    (($1 == 1)) || options=(--data "/srv/node$1" --run "/run/node$1")
    "${2:-${command[0]}}" "${command[@]:1}" "${options[@]}" >"/tmp/node$1.log" 2>&1 &
    daemons[$1]=$!
    eventually grep -q 'is ready' "/tmp/node$1.log"
}

# stop_node NODE: the daemon must exit with 0.
stop_node() {
    kill "${daemons[$1]}"
    wait "${daemons[$1]}"
    rm "/tmp/node$1.log"
}

# form_cluster [PROGRAM]
# shellcheck disable=SC2120 # the argument is optional
form_cluster() {
    local node token
    for node in 1 2 3; do start_node "$node" "${1:-}"; done
    same '' "$(tail -q -n +2 /proc/net/{tcp,udp}{,6} 2>/dev/null)"
    on 1 node init --name n1 --address 127.0.0.1:7450
    token=$(on 1 token create --uses 2 --json | grep -oP '"token": *"\K[^"]+')
    for node in 2 3; do on "$node" node join "$token" --name "n$node" --address "127.0.0.1:75${node}0"; done
}

# export_of NODE
export_of() { echo "nbd+unix:///db?socket=$(dirname "$(socket_of "$1")")/volumes/db.nbd"; }

# Creates the volume and fills it, on node 1.
write_volume() {
    head -c 8M /dev/urandom >/tmp/written
    on 1 volume create db --size 8M --replicas 3
    on 1 volume attach db --nbd
    nbdcopy --flush /tmp/written "$(export_of 1)"
}

# check_volume NODE: where it is attached.
check_volume() {
    eventually nbdinfo --size "$(export_of "$1")"
    nbdcopy "$(export_of "$1")" - | cmp - /tmp/written
}

# Whether the directory of node 1 needs the level of the installed program.
has_newest_level() {
    local level
    level=$(qublk upgrade check --data /var/lib/qublk --json | grep -oP '"programLevel": *\K[0-9]+')
    grep -qE "\"level\": *$level\b" /var/lib/qublk/node.json
}

# What node 1 wrote is read on another node, after node 1 has stopped.
main_job() {
    form_cluster
    write_volume
    on 1 volume move db n2
    stop_node 1
    check_volume 2
}

# From now on systemd seems to run, and what is asked of it is only recorded. tests/Vm has the real one.
record_systemctl() {
    mkdir -p /run/systemd/system
    mv /usr/bin/systemctl{,.real}
    install /tests/systemctl /usr/bin/systemctl
    : >/tmp/asked
}

# asked UNIT: prints what was asked for the unit since the last call, and forgets all.
asked() {
    awk -v unit="$1" '$2 == unit { print $1 }' /tmp/asked | paste -s -d ' '
    : >/tmp/asked
}

# Every file that is, or leads to, one of qublk's.
leftovers() { find /etc /usr /opt /var/lib/systemd \( -name '*qublk*' -o -lname '*qublk*' \) -prune | sort; }

trap '(($? == 0)) || tail -n 15 /tmp/node*.log >&2' EXIT
