# shellcheck shell=bash
# A cluster of release 0.5 is upgraded by the Debian package, and cannot go back once its level has risen.
# shellcheck source=tests/Package/nodes.sh
. /tests/nodes.sh

dpkg --install /packages/old/*.deb
[[ $(qublk --version) == *+044a288* ]]
echo '{ "window": "16M" }' | tee /tmp/settings >/etc/qublk/qublk.json
# Unlike a native program, this build of the release opens its own path again whenever it first needs a
# library. It would crash once dpkg has put another program there, so its daemons run a copy.
install -D /usr/bin/qublk /tmp/released/qublk
form_cluster /tmp/released/qublk
write_volume

record_systemctl
dpkg --install /packages/new/*.deb
# One restart of the daemon, and nothing for the units that hold mounts.
same '' "$(grep -E '^stop|@' /tmp/asked)"
same restart "$(asked qublk.service)"
cmp /tmp/settings /etc/qublk/qublk.json
check_volume 1

# The release would not start with a setting of a later one.
cat >/etc/qublk/qublk.json <<'END'
{ // "future": "off",
  "Window": "16M", /* "coming": "on",
  */ "later": ["http://localhost/a\":", "/*"], "newer"
  : "off" }
END
says 1 'settings in /etc/qublk/qublk.json: later newer
' dpkg --install /packages/old/*.deb
same '' "$(asked qublk.service)"
[[ $(qublk --version) != *+044a288* ]]
cp /tmp/settings /etc/qublk/qublk.json
dpkg --install /packages/new/*.deb

# The level has not risen yet, so the way back is open.
dpkg --install /packages/old/*.deb
dpkg --install /packages/new/*.deb

for node in 1 2 3; do
    stop_node "$node"
    start_node "$node"
    cmp "/proc/${daemons[node]}/exe" /usr/bin/qublk
    check_volume 1
done

eventually has_newest_level
: >/tmp/asked
says 1 'Nothing was changed' dpkg --install /packages/old/*.deb
same '' "$(asked qublk.service)"
cmp "/proc/${daemons[1]}/exe" /usr/bin/qublk
says 0 'install ok installed' dpkg --status qublk
check_volume 1
