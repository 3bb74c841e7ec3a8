# shellcheck shell=bash
# eng/package refuses bad input, and its versions grow with the commits.
# shellcheck source=tests/Package/host.sh
. tests/Package/host.sh

package() { eng/package --output "$work/packages" "$@"; }

says 0 Usage package --help
says 2 'unknown option' package deb
says 2 'needs a value' package --format
says 2 'is no value of --format' package --format=zip
says 2 'is no value of --arch' package --arch i386
says 2 'is no version' package --version v1-2
says 5 'no file' package --binary "$work/missing"
says 7 'no native program' package --binary README.md
says 7 'is not qublk' package --binary /bin/true
says 2 'leave out --arch' package --binary "$program" --arch amd64 --arch arm64
says 2 'two programs' package --binary "$program" --binary "$program"
SOURCE_DATE_EPOCH=today says 2 'seconds since 1970' package --binary "$program"
same '' "$(find "$work" -type f)"

need_history
version() { root=$PWD bash -euc '. eng/package.d/common.sh; package_version "$1"' - "$1"; }
former=$(version 044a288)
for commit in HEAD~{2,1,0}; do
    dpkg --compare-versions "$former" lt "$(version "$commit")"
    same -1 "$(rpm --eval "%{lua: print(rpm.vercmp('$former', '$(version "$commit")'))}")"
    former=$(version "$commit")
done
