# shellcheck shell=bash
# lintian accepts the Debian package.
# shellcheck source=tests/Package/host.sh
. tests/Package/host.sh

lint "$built"/new/*.deb
