# shellcheck shell=bash
# eng/release builds a whole release. Its packages for arm64 differ from the others only in the program.
# shellcheck source=tests/Package/host.sh
. tests/Package/host.sh

need_history
[[ $(uname -m) == x86_64 ]] || skip 'only an amd64 host compiles for both processors'
release=$work/release
options=(--fast --output "$release")
[[ -z ${QUBLK_BINARY:-} ]] || options+=(--binary "$QUBLK_BINARY")
[[ -z ${QUBLK_ARM64_BINARY:-} ]] || options+=(--binary "$QUBLK_ARM64_BINARY")

# It replaces an earlier release.
mkdir "$release"
(cd "$release" && touch qublk-0.3.0.tgz && sha256sum qublk-0.3.0.tgz >SHA256SUMS)
eng/release "${options[@]}"

version=$(dpkg-deb --field "$release"/*_amd64.deb Version)
[[ $version == "$(grep -oP '<Version>\K[^<]+' Directory.Build.props)"+* ]]
nuget=${version%.g*}
printf '%s\n' qublk_"$version"_{amd64,arm64}.{deb,rpm,tar.gz,oci.tar} \
    qublk-csi_"$version"_{amd64,arm64}.oci.tar "qublk-proxmox_${version}_all.deb" "qublk-$version.tgz" \
    Ublk.{Client,Uring,Wire}."${nuget/+/.}".{nupkg,snupkg} qublk-seccomp.json | sort >"$work/expected"
is_complete() {
    find "$release" -mindepth 1 ! -name SHA256SUMS -printf '%P\n' | sort | diff "$work/expected" -
    (cd "$release" && sha256sum --check SHA256SUMS) | sed 's/: OK$//' | sort | diff "$work/expected" -
}
is_complete
says 0 'alert:' tar --extract --to-stdout --file "$release"/*.tgz qublk/qublk.rules.yml

lint "$release"/*_arm64.deb
same arm64 "$(dpkg-deb --field "$release"/*_arm64.deb Architecture)"
same aarch64 "$(rpm --dbpath "$work/db" --query --package --queryformat '%{ARCH}' "$release"/*_arm64.rpm)"

dpkg-deb --extract "$release"/*_arm64.deb "$work/arm64"
dpkg-deb --extract "$release"/*_amd64.deb "$work/amd64"
says 0 AArch64 readelf --file-header "$work/arm64/usr/bin/qublk"
diff --recursive --no-dereference --exclude=bin "$work/amd64" "$work/arm64"

again() { eng/release --output "$release" --binary="$work"/{amd64,arm64}/usr/bin/qublk "$@"; }

# A run that is refused deletes nothing.
says 0 Usage again --help
says 2 'unknown option' again deb
says 2 'needs a value' again --version
says 2 'use three numbers' again --version 0.4
says 2 'not 9.9.9' again --version 9.9.9
says 2 'is not a directory' again --output "$work/expected"
says 2 'two programs for amd64' again --binary /bin/true
says 5 'no file' again --binary "$work/missing"
touch "$release/notes"
says 6 'notes is not part of a release' again
rm "$release/notes"

# A build that fails leaves the earlier release, and no part of the new one.
install -D /bin/false "$work/broken/helm"
PATH=$work/broken:$PATH says 1 'building the Helm chart failed' again
is_complete
