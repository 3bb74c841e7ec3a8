#!/usr/bin/env bash
# title: PostgreSQL and SQLite on a ublk volume: its daemons and its host are lost, it moves
# disk: 3G
# memory: 2G
# timeout: 900
# full-timeout: 1800
# kernels: newest 6.12
. "$(dirname "$0")/lib.sh"
# shellcheck source=../../../eng/lib/cluster.sh
. "$root/eng/lib/cluster.sh"

rounds=$(pick 1 5)
transactions=$(pick 10 100)
export PGOPTIONS='-c client_min_messages=warning'
modprobe veth 2>/dev/null || true
make_store
nodes=3
cluster=$store/cluster
mkdir "$cluster"
for postgres in /usr/lib/postgresql/*/bin; do :; done

# Run by the daemon of node N: the filesystem is at /mnt/N, and PostgreSQL on it, where the volume is. /tmp/host is N.
cat >"$store/hook" <<HOOK
#!/usr/bin/env bash
set -euo pipefail
exec 2>&1
node=\$(basename "\${QUBLK_RUN_DIR%/run}")
fs=/mnt/\$node
as_postgres() { setpriv --reuid postgres --regid postgres --clear-groups "$postgres/\$1" "\${@:2}"; }
if [[ \$1 == start ]]; then
    ! mountpoint --quiet "\$fs" || exit 0 # The daemon was restarted.
    mkdir -p "\$fs"
    if ! blkid --probe "\$QUBLK_DEVICE" >/dev/null; then
        mkfs.ext4 -q "\$QUBLK_DEVICE"
        mount "\$QUBLK_DEVICE" "\$fs"
        cp -a "$store/postgres" "\$fs"
    else
        mount "\$QUBLK_DEVICE" "\$fs"
    fi
    install -d -o postgres "/tmp/\$node"
    as_postgres pg_ctl start --wait -D "\$fs/postgres" -l "/tmp/\$node/log" \\
        -o "-c listen_addresses= -c unix_socket_directories=/tmp/\$node -c shared_buffers=16MB" \\
        -o "-c external_pid_file=/tmp/\$node/pid" >/dev/null
    echo "\$node" >/tmp/host
elif mountpoint --quiet "\$fs"; then
    # If the volume was lost, a clean stop is no longer possible.
    as_postgres pg_ctl stop --mode fast -D "\$fs/postgres" || kill -KILL "\$(cat "/tmp/\$node/pid")" || true
    umount "\$fs" || umount --lazy "\$fs"
fi
HOOK
chmod +x "$store/hook"
export QUBLK_HOOK=$store/hook

shown() { node "$1" volume show db --json; }
is_healthy() { shown "$1" | grep -q '"health": "healthy"'; }
is_served() { shown "$1" | grep -q '"stage": "serving"'; }
is_host() { [[ $(cat /tmp/host) == "$1" ]]; }
has_one_device() { [[ $(find /dev -name 'ublkb*' | wc -l) == 1 ]]; }
is_elsewhere() { ! is_host "$1"; }

# client DATABASE: takes SQL and prints rows where the volume is; ends with the first error.
client() {
    local host
    host=$(cat /tmp/host)
    case $1 in
        postgres) exec psql --host "/tmp/$host" --username postgres -XqAt --set ON_ERROR_STOP=1 ;;
        # By default SQLite does not sync the removal of its journal, which is the commit.
        sqlite) exec sqlite3 -bail -cmd 'PRAGMA synchronous = EXTRA' "/mnt/$host/sqlite" ;;
    esac
}

# commit DATABASE: numbers from the last one on, each in a transaction of its own, until /tmp/commit.stop is there.
# /tmp/DATABASE.last is the last whose commit was answered.
commit() {
    local last
    last=$(cat "/tmp/$1.last")
    coproc client "$1"
    echo "$COPROC_PID" >"/tmp/$1.pid"
    while [[ ! -e /tmp/commit.stop ]]; do
        echo "INSERT INTO t VALUES ($((last + 1)), 'word $((last + 1))') RETURNING n;" >&"${COPROC[1]}" || return 1
        read -r last <&"${COPROC[0]}" || return 1
        echo "$last" >"/tmp/$1.new"
        mv "/tmp/$1.new" "/tmp/$1.last"
        # Commits without a pause take the processors from the daemons that restart.
        [[ $full == 1 ]] || sleep 0.3
    done
}

# All commits are present, and at most one more whose reply was lost. Then the databases continue.
databases=(postgres sqlite)
declare -A committing
databases_begin() {
    local database rows highest last
    rm -f /tmp/commit.stop
    for database in "${databases[@]}"; do
        [[ -e /tmp/$database.last ]] || echo 0 >"/tmp/$database.last"
        last=$(cat "/tmp/$database.last")
        read -r rows highest < <(client "$database" <<<"CREATE TABLE IF NOT EXISTS t (n integer PRIMARY KEY, word text);
            SELECT count(*) || ' ' || coalesce(max(n), 0) FROM t WHERE word = 'word ' || n;") ||
            fail "$database does not answer"
        ((rows == highest && highest - last >= 0 && highest - last <= 1)) ||
            fail "$database has $rows rows up to $highest, and had committed $last"
        echo "$highest" >"/tmp/$database.last"
        commit "$database" &
        committing[$database]=$!
    done
}

databases_go_on() {
    local database wanted limit
    for database in "${databases[@]}"; do
        wanted=$(($(cat "/tmp/$database.last") + transactions)) limit=$((SECONDS + 120))
        until (($(cat "/tmp/$database.last") >= wanted)); do
            kill -0 "${committing[$database]}" 2>/dev/null || fail "$database had an error: $1"
            ((SECONDS < limit)) || fail "$database stands still: $1"
            sleep 0.5
        done
    done
    say "both go on: $1"
}

databases_end() {
    local database
    touch /tmp/commit.stop
    for database in "${databases[@]}"; do
        wait "${committing[$database]}" || fail "$database had an error"
    done
}

# All processes of the host die; those blocked on its device die as soon as it fails.
host_dies() {
    cluster_signal KILL "$1"
    kill -KILL "${committing[@]}"
    wait "${committing[@]}" 2>/dev/null || true
    kill -KILL "$(cat "/tmp/$1/pid")" "$(cat /tmp/sqlite.pid)" 2>/dev/null || true
    rm "/tmp/$1/pid"
}

say 'three nodes, a volume, and two databases on it'
as_postgres() { setpriv --reuid postgres --regid postgres --clear-groups "$postgres/$1" "${@:2}"; }
install -d -o postgres -m 700 "$store/postgres"
as_postgres initdb -D "$store/postgres" --no-sync --data-checksums --auth trust --locale C --encoding UTF8 \
    --wal-segsize 1 >/dev/null
cluster_begin
within 60 cluster_has_voters 3
node 1 volume create db --size 128M
node 1 volume attach db --ublk
within 90 test -s /tmp/host
databases_begin
databases_go_on 'at the beginning'

for ((round = 1; round <= rounds; round++)); do
    for i in 1 2 3; do
        cluster_signal KILL "$i"
        cluster_start "$i"
        within 90 is_served 1
        databases_go_on "daemon of node $i killed, round $round"
        within 90 is_healthy 1
    done

    # Only for this step: an emulated daemon takes longer to start than others wait for it, and starves them.
    node 1 volume set db --failover auto
    host=$(cat /tmp/host)
    allow_hung_tasks
    host_dies "$host"
    killed=$(date +%s%3N)
    within 90 is_elsewhere "$host"
    next=$(cat /tmp/host)
    say "the host was lost; databases on ${cluster_names[$next]} after $(($(date +%s%3N) - killed)) ms"
    node "$next" volume set db --failover manual
    databases_begin
    databases_go_on 'after the loss of their host'
    cluster_start "$host"
    within 90 is_healthy "$next"
    within 60 has_one_device
    forbid_hung_tasks

    databases_end
    node "$next" volume move db alpha
    within 60 is_host 1
    databases_begin
    databases_go_on 'after a move'
done

databases_end
node 1 volume detach db
for i in 1 2 3; do
    ! mountpoint --quiet "/mnt/$i" || fail "still mounted on node $i"
done
are_equal "$cluster"/{1,2,3}/data/replicas/*.img || fail "the images differ"
image=$(find "$cluster/1/data/replicas" -name '*.img')
cluster_end
dev=$(attach "$image")
check_fs ext4 "$dev"
mount "$dev" /mnt/1
as_postgres pg_checksums --check -D /mnt/1/postgres
[[ $(sqlite3 /mnt/1/sqlite 'PRAGMA integrity_check') == ok ]] || fail 'SQLite is damaged'
umount /mnt/1
detach "$dev"
