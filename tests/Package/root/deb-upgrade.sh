# shellcheck shell=bash
# A cluster of the first release is upgraded by the Debian package, and cannot go back once it needs more.
# shellcheck source=tests/Package/nodes.sh
. /tests/nodes.sh

dpkg --install /packages/old/*.deb
[[ $(qublk --version) == *+20cedc1* ]]
echo '{ "window": "16M" }' | tee /tmp/settings >/etc/qublk/qublk.json
# Unlike a native program, this build of the first release opens its own path again whenever it first needs a
# library. It would crash once dpkg has put another program there, so its daemons run a copy.
install -D /usr/bin/qublk /tmp/first/qublk
form_cluster /tmp/first/qublk
write_volume

record_systemctl
dpkg --install /packages/new/*.deb
# One restart of the daemon, and nothing for the units that hold mounts.
same '' "$(grep -E '^stop|@' /tmp/asked)"
same restart "$(asked qublk.service)"
cmp /tmp/settings /etc/qublk/qublk.json
check_volume 1

# The first release would not start with a setting of a later one.
cat >/etc/qublk/qublk.json <<'END'
{ // "drills": "off",
  "Window": "16M", /* "pacing": "on",
  */ "notify": ["http://localhost/a\":", "/*"], "web"
  : "off" }
END
says 1 'settings in /etc/qublk/qublk.json: notify web
' dpkg --install /packages/old/*.deb
same '' "$(asked qublk.service)"
[[ $(qublk --version) != *+20cedc1* ]]
dpkg --install /packages/new/*.deb

# Nothing new is in use any more, so the way back is open.
cp /tmp/settings /etc/qublk/qublk.json
dpkg --install /packages/old/*.deb
dpkg --install /packages/new/*.deb

for node in 1 2 3; do
    # The first release exits with 143 if stopping takes more than two seconds, as it may on a busy host.
    stop_node "$node" 143
    start_node "$node"
    cmp "/proc/${daemons[node]}/exe" /usr/bin/qublk
    check_volume 1
done

eventually on 1 login create reader
eventually grep -q '"level"' /var/lib/qublk/node.json
: >/tmp/asked
says 1 'Nothing was changed' dpkg --install /packages/old/*.deb
same '' "$(asked qublk.service)"
cmp "/proc/${daemons[1]}/exe" /usr/bin/qublk
says 0 'install ok installed' dpkg --status qublk
check_volume 1
