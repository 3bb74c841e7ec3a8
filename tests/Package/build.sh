# shellcheck shell=bash
# Builds the packages that the other tests use: of the current program, and of release 0.5.
# shellcheck source=tests/Package/host.sh
. tests/Package/host.sh

need_history
[[ -n ${QUBLK_BINARY:-} ]] || eng/build
released=$(eng/released --single-file 044a288)
eng/package --fast --binary "$released" --output "$built/old" &
eng/package --fast --binary "$program" --output "$built/new"
eng/package-proxmox --output "$built/proxmox"
wait $!
