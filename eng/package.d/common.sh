# shellcheck shell=bash
# What every package of this project needs: a version, a date, a maintainer, and the making of a .deb.
# A script for another package sets root, sources this file, and calls:
#   package_begin DIRECTORY; version=$(package_version)
#   ...fills TREE below $package_work, with TREE/DEBIAN/control (without Version and Maintainer)...
#   package_deb TREE "$version"

# shellcheck source=eng/lib/prereq.sh
. "${root:?}/eng/lib/prereq.sh"

# The same input gives the same bytes, whoever builds and wherever.
export LC_ALL=C.UTF-8 TZ=UTC
umask 022
shopt -s inherit_errexit

package_maintainer="${DEBFULLNAME:-Ublk maintainers} <${DEBEMAIL:-ublk@example.org}>"
package_compressor=xz package_effort=6

# package_fail CODE MESSAGE
package_fail() {
    printf 'eng/%s: %s\n' "${0##*/}" "$2" >&2
    exit "$1"
}

# package_begin DIRECTORY: packages will go there. Makes $package_work, which is removed at the exit.
package_begin() {
    if [[ -z ${SOURCE_DATE_EPOCH:-} ]]; then
        SOURCE_DATE_EPOCH=$(git -C "$root" log -1 --format=%ct 2>/dev/null) ||
            package_fail 2 'this is no git checkout; set SOURCE_DATE_EPOCH, and give --version'
    fi
    [[ $SOURCE_DATE_EPOCH =~ ^[0-9]+$ ]] ||
        package_fail 2 "SOURCE_DATE_EPOCH is '$SOURCE_DATE_EPOCH'; it must be seconds since 1970"
    export SOURCE_DATE_EPOCH
    mkdir -p "$1"
    [[ -w $1 ]] || package_fail 4 "cannot write to $1; name another directory with --output"
    package_output=$(realpath "$1")
    package_work=$(mktemp -d)
    trap 'rm -rf "$package_work" "$package_output/.partial.$$"' EXIT
}

# package_version [COMMIT [RELEASE]]: RELEASE+N.gCOMMIT. N counts the commit's ancestors, so it only grows.
package_version() {
    local commit=${1:-HEAD} release=${2:-} count
    [[ -n $release ]] || release=$(grep -oP '<Version>\K[^<]+' "$root/Directory.Build.props")
    count=$(git -C "$root" rev-list --count "$commit" -- 2>/dev/null) ||
        package_fail 2 "this checkout does not have the commit '$commit'; give --version"
    [[ $(git -C "$root" rev-parse --is-shallow-repository) == false ]] ||
        package_fail 2 "a shallow clone cannot count commits; run 'git fetch --unshallow', or give --version"
    commit=$(git -C "$root" rev-parse "$commit")
    echo "$release+$count.g${commit:0:9}"
}

# Accepts what both dpkg and rpm accept, and sort alike.
package_check_version() {
    [[ $1 =~ ^[0-9][0-9A-Za-z.+~]*$ ]] ||
        package_fail 2 "'$1' is no version: it begins with a digit and has only letters, digits and . + ~"
}

# package_date FORMAT
package_date() { date --date="@$SOURCE_DATE_EPOCH" "$1"; }

# package_settle TREE: removes the traces of the builder's clock and umask.
package_settle() {
    chmod -R u=rwX,go=rX,a-s "$1"
    find "$1" -exec touch --no-dereference --date="@$SOURCE_DATE_EPOCH" {} +
}

# package_publish FILE NAME: a package appears whole or not at all. Prints its path.
package_publish() {
    mv "$1" "$package_output/.partial.$$"
    mv "$package_output/.partial.$$" "$package_output/$2"
    echo "$package_output/$2"
}

# package_deb TREE VERSION: adds what follows from the tree (conffiles, checksums, size, and a changelog if it
# has none), and builds the package.
package_deb() {
    local tree=$1 version=$2 control=$1/DEBIAN/control name architecture size changelog
    name=$(sed -n 's/^Package: //p' "$control")
    architecture=$(sed -n 's/^Architecture: //p' "$control")
    changelog=$tree/usr/share/doc/$name/changelog.gz
    [[ -e $changelog ]] || package_changelog "$name" "$version" | package_gzip "$changelog"
    size=$(find "$tree" -path "$tree/DEBIAN" -prune -o -type f -printf '%s\n' -o -printf '1\n' |
        awk '{ kib += int(($1 + 1023) / 1024) } END { print kib }')
    {
        printf 'Package: %s\nVersion: %s\n' "$name" "$version"
        printf 'Maintainer: %s\nInstalled-Size: %s\n' "$package_maintainer" "$size"
        grep -v '^Package: ' "$control"
    } >"$package_work/control"
    mv "$package_work/control" "$control"
    [[ ! -d $tree/etc ]] || find "$tree/etc" -type f -printf '/etc/%P\n' | sort >"$tree/DEBIAN/conffiles"
    (cd "$tree" && find . \( -path ./DEBIAN -o -path ./etc \) -prune -o -type f -printf '%P\0' | sort -z |
        xargs -0 md5sum >DEBIAN/md5sums)
    package_settle "$tree"
    dpkg-deb --root-owner-group "-Z$package_compressor" "-z$package_effort" \
        --build "$tree" "$package_work/deb" >/dev/null
    package_publish "$package_work/deb" "${name}_${version}_$architecture.deb"
}

# package_changelog NAME VERSION [COMMIT]: one entry in Debian's format, with the newest commits' subjects.
package_changelog() {
    printf '%s (%s) unstable; urgency=medium\n\n' "$1" "$2"
    { git -C "$root" log --no-merges -100 --format='%w(79,2,4)* %s' "${3:-HEAD}" -- 2>/dev/null ||
        echo "  * Version $2."; }
    printf '\n -- %s  %s\n' "$package_maintainer" "$(package_date --rfc-email)"
}

# package_gzip FILE: writes standard input there, compressed.
package_gzip() {
    mkdir -p "${1%/*}"
    gzip -9 --no-name >"$1"
}
