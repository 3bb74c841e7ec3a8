# shellcheck shell=bash
# The servers that eng/bench cluster and eng/bench postgres compare, on this host. All stay up all the time,
# and only one is under load. Source this file from the root of the repository, then call start_contenders.
#
# Like is compared with like: one client with one connection over a unix socket; images of the same size on
# the same filesystem, written in full; three servers at loopback addresses; the same kind of I/O.
#   qublk        three daemons, a volume of three replicas, two of which must have a write; TLS between them
#   quorum       QEMU's quorum driver in qemu-storage-daemon over three servers of files by TCP,
#                vote-threshold 2, read-pattern fifo. It waits for all three writes, whatever the threshold
#   quorum-tls   the same over TLS, with certificates at both ends
#   plain        one server of a file at the unix socket: no copies, no network
#   bare         bare.c: the least work that qublk's protocol needs. Only for fio, with images in memory
# By way of the page cache the servers of files are nbdkit's, and qublk runs with --direct off. With DIRECT=on
# they are qemu-nbd with cache none, since nbdkit cannot get past the page cache.
#
# Each contender has a second volume on the same disk, for a neighbour's load: in qublk's same daemons, and
# behind servers of its own for the others.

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

rounds=${ROUNDS:-3} seconds=${SECONDS_EACH:-4} direct=${DIRECT:-off} directory=${DIRECTORY:-/var/tmp}
size_mib=${SIZE_MIB:-512}
contenders=(qublk quorum quorum-tls plain)
qublk=$(realpath "${QUBLK_BINARY:-artifacts/qublk/qublk}")
export QUBLK_NO_NETNS=1 QUBLK_DIRECT=$direct
nodes=3
files=$(realpath "$(mktemp -d -p "$directory" qublk-bench.XXXXXX)")
run=$(mktemp -d) # The path of a socket has to be short.
cluster=$files/cluster
mkdir "$cluster"
declare -A pids uris images
started=()

# shellcheck disable=SC2317 # called by the trap
clean_up() {
    local pid
    for pid in ${started[@]+"${started[@]}"}; do kill -KILL "$pid" 2>/dev/null || true; done
    cluster_end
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

listens() { (exec 3<>"/dev/tcp/$1/$2") 2>/dev/null; }

# certificate NAME EXTENSION...: a key and a certificate of it in $run/tls.
certificate() {
    local name=$1 tls=$run/tls
    shift
    openssl req -new -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj "/CN=$name" \
        -keyout "$tls/$name-key.pem" -out "$tls/$name.csr"
    printf '%s\n' 'basicConstraints=critical,CA:FALSE' "$@" >"$tls/extensions"
    openssl x509 -req -in "$tls/$name.csr" -CA "$tls/ca-cert.pem" -CAkey "$tls/ca-key.pem" \
        -days 30 -extfile "$tls/extensions" -out "$tls/$name-cert.pem"
}

make_certificates() {
    mkdir -m 700 "$run/tls"
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=bench -days 30 \
        -keyout "$run/tls/ca-key.pem" -out "$run/tls/ca-cert.pem" \
        -addext basicConstraints=critical,CA:TRUE -addext keyUsage=critical,keyCertSign
    certificate server keyUsage=digitalSignature extendedKeyUsage=serverAuth \
        subjectAltName=IP:127.0.84.1,IP:127.0.84.2,IP:127.0.84.3
    certificate client keyUsage=digitalSignature extendedKeyUsage=clientAuth
}

plain_port=10809 tls_port=10810 neighbour_port=10811

# serve_file CONTENDER IMAGE, and either "unix" or an address and a port: one server of a file.
serve_file() {
    local contender=$1 image=$2 at=$3 port=${4:-} command
    if [[ $direct == on ]]; then
        # Two contenders have the same images, at different times.
        qsd_command "$QSD" qemu-nbd
        command+=(--persistent --shared 0 --cache none --aio io_uring)
        if [[ $at == unix ]]; then
            command+=(--socket "$run/$contender")
        else
            command+=(--bind "$at" --port "$port")
        fi
        if [[ $port == "$tls_port" ]]; then
            command+=(--object "tls-creds-x509,id=tls0,endpoint=server,dir=$run/tls,verify-peer=yes"
                --tls-creds tls0)
        fi
        command+=(--image-opts "driver=raw,file.driver=file,file.filename=$image,file.locking=off")
    else
        # Without structured replies, or QEMU asks all three what is a hole before each read.
        command=(nbdkit --foreground --no-sr)
        if [[ $at == unix ]]; then
            command+=(--unix "$run/$contender")
        else
            command+=(--ipaddr "$at" --port "$port")
        fi
        if [[ $port == "$tls_port" ]]; then
            command+=(--tls=require "--tls-certificates=$run/tls" --tls-verify-peer)
        fi
        command+=(file "$image")
    fi
    ! { [[ $at != unix ]] && listens "$at" "$port"; } || fail "another program listens at $at:$port"
    launch "$contender" "${command[@]}"
    if [[ $at == unix ]]; then
        within 20 'a server of a file' test -S "$run/$contender"
    else
        within 20 'a server of a file' listens "$at" "$port"
    fi
}

# start_plain CONTENDER IMAGE
start_plain() {
    serve_file "$1" "$2" unix
    uris[$1]="nbd+unix:///?socket=$run/$1"
    images[$1]=$2
}

# start_quorum CONTENDER PORT STEM: the images are STEM1 to STEM3.
start_quorum() {
    local contender=$1 port=$2 stem=$3 i leg command
    local whole=driver=quorum,node-name=whole,vote-threshold=2,read-pattern=fifo
    local -a daemon
    qsd_command "$QSD" qemu-storage-daemon
    daemon=("${command[@]}")
    if [[ $port == "$tls_port" ]]; then
        daemon+=(--object "tls-creds-x509,id=tls0,endpoint=client,dir=$run/tls,verify-peer=yes")
    fi
    for i in 1 2 3; do
        serve_file "$contender" "$stem$i" "127.0.84.$i" "$port"
        leg=driver=nbd,node-name=leg$i,server.type=inet,server.host=127.0.84.$i,server.port=$port
        [[ $port != "$tls_port" ]] || leg+=,tls-creds=tls0
        daemon+=(--blockdev "$leg")
        whole+=,children.$((i - 1))=leg$i
    done
    # shellcheck disable=SC2054 # the commas are QEMU's
    daemon+=(--blockdev "$whole" --nbd-server "addr.type=unix,addr.path=$run/$contender"
        --export type=nbd,id=export,node-name=whole,name=bench,writable=on)
    launch "$contender" "${daemon[@]}"
    uris[$contender]="nbd+unix:///bench?socket=$run/$contender"
    images[$contender]="${stem}1 ${stem}2 ${stem}3"
}

is_healthy() { node 1 volume show "$1" --json | grep -q '"health": "healthy"'; }

# new_volume NAME OPTION...: creates a volume, attaches it to the first node and writes all of it.
new_volume() {
    local name=$1
    node 1 volume create "$name" --size "${size_mib}M" "${@:2}" >>"$run/log" 2>&1
    node 1 volume attach "$name" --nbd "$run/v-$name" >>"$run/log" 2>&1
    within 60 "volume $name is healthy" is_healthy "$name"
    within 20 "volume $name is served" nbdinfo --size "$(cluster_uri 1 "$name")"
    nbdcopy --flush "$input" "$(cluster_uri 1 "$name")"
}

start_qublk() {
    local i
    cluster_begin
    within 60 'three voters' cluster_has_voters "$nodes"
    new_volume bench --replicas 3 --quorum 2
    uris[qublk]=$(cluster_uri 1 bench)
    for ((i = 1; i <= nodes; i++)); do pids[qublk]+="${pids[qublk]:+ }$(cluster_pid "$i")"; done
    images[qublk]=$(find "$cluster" -type f -size "+$((size_mib - 1))M" | tr '\n' ' ')
}

start_contenders() {
    local copy name command
    input=$files/input
    # Not zeros: those may be sent in fewer bytes.
    head -c "${size_mib}M" /dev/urandom >"$input"
    for copy in copy{1,2,3} single; do cp --reflink=never --sparse=never "$input" "$files/$copy"; done
    make_certificates >>"$run/log" 2>&1
    echo "$(nproc) processors, load average $(cut -d' ' -f1-3 /proc/loadavg), kernel $(uname -r)"
    echo "$size_mib MiB on $(stat -f -c %T "$files"), --direct $direct"
    echo "qublk $("$qublk" --version), $(nbdkit --version), $(fio --version)"
    qsd_command "$QSD" qemu-storage-daemon
    "${command[@]}" --version | head -n 1
    start_qublk >>"$run/log" 2>&1
    start_quorum quorum "$plain_port" "$files/copy"
    start_quorum quorum-tls "$tls_port" "$files/copy"
    start_plain plain "$files/single"
    for name in "${contenders[@]}"; do within 20 "$name serves" nbdinfo --size "${uris[$name]}"; done
    # Otherwise the copies are written back during the first contender's first run.
    sync -f "$files"
}

start_bare() {
    local copy
    gcc -O2 -Wall -Wextra -Werror -o "$run/bare-server" eng/bench.d/bare.c -lcrypto -lisal
    for copy in bare{1,2,3}; do cp --sparse=never "$input" "$files/$copy"; done
    launch bare "$run/bare-server" "$run/bare" "$files"/bare{1,2,3}
    contenders+=(bare)
    uris[bare]="nbd+unix:///?socket=$run/bare"
    images[bare]="$files/bare1 $files/bare2 $files/bare3"
    within 20 'bare serves' nbdinfo --size "${uris[bare]}"
    pids[bare]+=" $(pgrep -d ' ' -P "${pids[bare]}")"
}

# Sets uris[NAME-neighbour] for qublk, quorum and plain.
start_neighbours() {
    local copy name
    for copy in other{1,2,3,4}; do cp --reflink=never --sparse=never "$input" "$files/$copy"; done
    new_volume neighbour --replicas 3 --quorum 2
    uris[qublk-neighbour]=$(cluster_uri 1 neighbour)
    start_quorum quorum-neighbour "$neighbour_port" "$files/other"
    start_plain plain-neighbour "$files/other4"
    for name in quorum plain; do within 20 "$name serves" nbdinfo --size "${uris[$name-neighbour]}"; done
    sync "$files"/other?
}

# settle IMAGE...: the state that every run begins with.
settle() {
    local image
    sync "$@"
    for image in "$@"; do
        if [[ $direct == on ]]; then
            dd of="$image" oflag=nocache conv=notrunc count=0 status=none
        else
            cat "$image" >/dev/null
        fi
    done
}
