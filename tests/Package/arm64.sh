# shellcheck shell=bash
# The packages for arm64 are made on any host, and differ from the others only in the program.
# shellcheck source=tests/Package/host.sh
. tests/Package/host.sh

choice=(--arch arm64)
[[ -z ${QUBLK_ARM64_BINARY:-} ]] || choice=(--binary "$QUBLK_ARM64_BINARY")
eng/package --fast "${choice[@]}" --output "$work"
lint "$work"/*_arm64.deb
same arm64 "$(dpkg-deb --field "$work"/*.deb Architecture)"
same aarch64 "$(rpm --dbpath "$work/db" --query --package --queryformat '%{ARCH}' "$work"/*_arm64.rpm)"

dpkg-deb --extract "$work"/*.deb "$work/arm64"
dpkg-deb --extract "$built"/new/*.deb "$work/host"
says 0 AArch64 readelf --file-header "$work/arm64/usr/bin/qublk"
diff --recursive --no-dereference --exclude=bin "$work/host" "$work/arm64"
