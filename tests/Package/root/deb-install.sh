# shellcheck shell=bash
# The Debian package installs, and its program does its main job with what the package depends on.
# shellcheck source=tests/Package/nodes.sh
. /tests/nodes.sh

dpkg --install /packages/new/*.deb
same enabled "$(systemctl is-enabled qublk)"
same disabled "$(systemctl is-enabled qublk-drill)"
same '' "$(systemd-analyze verify --man=no /usr/lib/systemd/system/qublk*.{service,timer} 2>&1)"
same '' "$(dpkg --verify qublk)"

version=$(dpkg-query --show --showformat='${Version}' qublk)
[[ $(qublk --version) == "${version%+*}+${version#*.g}"* ]]

# shellcheck source=/dev/null
. /usr/share/bash-completion/completions/qublk
COMP_LINE='qublk volume att' COMP_POINT=16 COMP_WORDS=(qublk volume att) COMP_CWORD=2
_qublk
same attach "${COMPREPLY[*]}"

main_job
says 0 'volume-hook start db has ended' cat /tmp/node2.log

# The libraries that a daemon has loaded by now, also those that .NET opens by itself.
libraries=$(grep -oP '/\K[^/]+\.so[.0-9]*$' "/proc/${daemons[2]}/maps" | sort -u)
[[ $libraries == *libssl* ]]
depends=" $(dpkg-query --show --showformat='${Depends}' qublk | tr , ' ') "
for library in $libraries; do
    owner=$(dpkg --search "*/$library" | head -n 1)
    [[ $depends == *" ${owner%%:*} "* ]] || fail "the package does not depend on $owner"
done
