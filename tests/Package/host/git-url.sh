# shellcheck shell=bash
# A clone from a git URL builds the package, which installs and does its main job.
# shellcheck source=tests/Package/host.sh
. tests/Package/host.sh

need_history
((EUID == 0)) || skip 'a clean root directory needs root on Debian'
git clone --quiet "file://$PWD" "$work/clone"

# Compiling to native code takes minutes, so the checkout's intermediate files serve as a cache. The build
# takes them for current only at the same path, and for sources that are the same. What was not committed is
# missing in the clone, and so is compiled again, or fails.
cp -a --parents src/*/{bin,obj} "$work/clone"
git -C "$work/clone" ls-files -z | while read -r -d '' file; do
    if cmp -s "$file" "$work/clone/$file"; then touch --reference="$file" "$work/clone/$file"; fi
done

# A build server from outside would see the checkout, not the clone.
export MSBUILDDISABLENODEREUSE=1 DOTNET_CLI_USE_MSBUILD_SERVER=0 UseSharedCompilation=false
# shellcheck disable=SC2016 # for the inner shell
unshare --mount bash -euc 'mount --bind "$1/clone" "$2" && cd "$2" &&
    eng/package --fast --arch "$(dpkg --print-architecture)" --format deb --output "$1/packages/new"' \
    - "$work" "$PWD"
rm -rf "$work/clone"
tests/Package/clean-root "$work/packages" deb-install
