#!/usr/bin/env bash
# title: ext4 on a ublk volume of three daemons: kills and restarts of each, moves, failover, images end equal
# disk: 3G
# memory: 2G
# timeout: 900
# full-timeout: 2400
# kernels: newest 6.18 6.12
. "$(dirname "$0")/lib.sh"
# shellcheck source=../../../eng/lib/cluster.sh
. "$root/eng/lib/cluster.sh"

rounds=$(pick 2 50)
modprobe veth 2>/dev/null || true
make_store
nodes=3
cluster=$store/cluster
mkdir "$cluster"
export QUBLK_LOOPS=2 # With one, nothing would have to find the right one.

shown() { node "$1" volume show tank --json; }
device() { shown "$1" | sed -n 's/^ *"device": "\([^"]*\)".*/\1/p'; }
is_healthy() { shown 2 | grep -q '"health": "healthy"'; }
is_served() { shown "$1" | grep -q '"stage": "serving"'; }

# Once /tmp/hook exists, the filesystem follows the volume.
cat >"$store/hook" <<'HOOK'
#!/usr/bin/env bash
set -e
[[ -e /tmp/hook ]] || exit 0
node=$(basename "${QUBLK_RUN_DIR%/run}")
if [[ $1 == start ]]; then
    mkdir -p /mnt/hook
    mount "$QUBLK_DEVICE" /mnt/hook
    echo "$node" >/tmp/host
elif [[ $(cat /tmp/host) == "$node" ]]; then
    umount /mnt/hook
    rm /tmp/host
fi
HOOK
chmod +x "$store/hook"
export QUBLK_HOOK=$store/hook

say 'three nodes, a volume, a filesystem'
cluster_begin
within 60 cluster_has_voters 3
node 1 volume create tank --size 128M
node 1 volume attach tank --ublk
dev=$(device 1)
[[ -b $dev ]] || fail "no device: $(shown 1)"
make_fs ext4 "$dev"
mkdir -p /mnt/fs
mount "$dev" /mnt/fs

# A durable mark twice a second, to measure how long I/O stalls.
marks() {
    local last now worst=0
    last=$(date +%s%3N)
    while [[ ! -e /tmp/load.stop ]]; do
        echo mark | dd of=/mnt/fs/mark conv=fsync,notrunc status=none || return 1
        now=$(date +%s%3N)
        ((now - last <= worst)) || worst=$((now - last))
        echo "$worst" >/tmp/worst
        sleep 0.5
        last=$((now + 500))
    done
}
load_begin /mnt/fs
marks &
marks=$!
alive() {
    load_is_well "$@"
    kill -0 "$marks" || fail "the marks ended: $*"
}

for ((round = 1; round <= rounds; round++)); do
    kill_in_flight "$(cluster_pid 1)"
    killed=$(date +%s%3N)
    cluster_start 1
    answers=$(date +%s%3N)
    within 90 is_served 1
    echo "round $round: answers after $((answers - killed)) ms, serves after $(($(date +%s%3N) - killed)) ms"
    sleep 0.5
    alive "daemon of the host killed, round $round"
done
say "daemon of the host killed $rounds times; longest stand-still $(cat /tmp/worst) ms"

pid=$(cluster_pid 1)
kill "$pid"
within 20 is_gone "$pid"
cluster_start 1
within 90 is_served 1
alive 'daemon of the host stopped and started'
[[ $(device 1) == "$dev" ]] || fail "another device: $(device 1)"

for i in 2 3; do
    cluster_signal KILL "$i"
    sleep 2
    alive "node $i away"
    cluster_start "$i"
    within 60 is_healthy
    alive "node $i back"
done
say 'each of the others was lost and came back'

cluster_cut 1 3
sleep 3
alive 'cut off from node 3'
cluster_heal 1 3
within 60 is_healthy
say 'a link was cut and healed'

node 1 volume resize tank 160M
[[ $(blockdev --getsize64 "$dev") == $((160 << 20)) ]] || fail 'the device has not grown'
alive 'grown'
load_end
wait "$marks"
expect_code 6 node 1 volume detach tank
says 'in use'
echo kept >/mnt/fs/kept
sync

say 'the host is lost while it writes; another one goes on'
load_begin /mnt/fs 100
load_goes_on 'before the loss of the host'
no_io_errors
allow_hung_tasks
cluster_signal KILL 1
expect_code 6 node 2 volume attach tank --ublk
says 'attached to node alpha'
node 2 volume attach tank --ublk --takeover --yes
dev2=$(device 2)
[[ -b $dev2 ]] || fail 'no device on the other node'
mkdir -p /mnt/fs2
mount "$dev2" /mnt/fs2
[[ $(cat /mnt/fs2/kept) == kept ]] || fail 'what was flushed is lost'
load_check /mnt/fs2
cluster_start 1
# The old device fails its requests and disappears.
load_fails 'failed with'
forbid_hung_tasks
within 60 test ! -e "$dev"
grep -q 'is attached to node beta now' "$cluster/1/log" || fail "the old host does not say why"
umount /mnt/fs 2>/dev/null || umount -l /mnt/fs
verify_fio --name=after --directory=/mnt/fs2 --rw=write --bs=64k --size=32M --direct=1
umount /mnt/fs2
check_fs ext4 "$dev2"
within 60 is_healthy

say 'the host is lost, and the cluster gives the volume and its filesystem to another one by itself'
touch /tmp/hook
node 2 volume set tank --failover auto
cluster_signal KILL 2
killed=$(date +%s%3N)
within 90 test -s /tmp/host
host=$(cat /tmp/host)
say "mounted on ${cluster_names[$host]} after $(($(date +%s%3N) - killed)) ms"
[[ $host != 2 && $(cat /mnt/hook/kept) == kept ]] || fail 'what was flushed is lost'
load_check /mnt/hook
cluster_start 2
within 60 test ! -e "$dev2"
within 60 is_healthy

say 'a move, a scrub, and images that are equal'
node 2 volume move tank beta
within 60 test -s /tmp/host
[[ $(cat /tmp/host) == 2 && $(ls /dev/ublkb*) == "$(device 2)" ]] || fail 'not moved'
node 2 volume scrub tank
node 2 volume detach tank
are_equal "$cluster"/{1,2,3}/data/replicas/*.img || fail "the images differ"

say 'the metadata forget who wrote last; a device of before does not go on'
rm /tmp/hook
node 2 volume set tank --failover manual
node 1 volume attach tank --ublk
dev=$(device 1)
mkdir -p /mnt/old
mount "$dev" /mnt/old
echo before >/mnt/old/state
sync
for i in 1 2 3; do cluster_signal KILL "$i"; done
for i in 1 2 3; do cp -a "$cluster/$i/data/metadata" "$cluster/$i/saved"; done
cluster_start 2 3
node 2 volume attach tank --ublk --takeover --yes
mount "$(device 2)" /mnt/fs2
[[ $(cat /mnt/fs2/state) == before ]] || fail 'what was flushed is lost'
echo after >/mnt/fs2/state
umount /mnt/fs2
node 2 volume detach tank
for i in 2 3; do cluster_signal KILL "$i"; done
for i in 1 2 3; do
    rm -r "$cluster/$i/data/metadata"
    mv "$cluster/$i/saved" "$cluster/$i/data/metadata"
done
cluster_start 1 2 3
within 90 is_served 1
grep -q 'was written to elsewhere' "$cluster/1/log" || fail 'the old host does not say why'
umount /mnt/old 2>/dev/null || umount -l /mnt/old
mount "$(device 1)" /mnt/old
[[ $(cat /mnt/old/state) == after ]] || fail 'the device shows what was there before'
umount /mnt/old
check_fs ext4 "$(device 1)"
node 1 volume detach tank
cluster_end
say "longest stand-still of the whole run: $(cat /tmp/worst) ms"
