# shellcheck shell=bash
# shellcheck disable=SC2154 # variables of debian.sh
# kublk, the kernel's reference ublk server, built from the selftests in Debian's kernel source.
# Needs debian.sh, gcc and xz.

# kublk_resolve: prints the path of a static kublk from the newest source offered, or of a cached one.
kublk_resolve() {
    local home=$qublk_cache/kublk version='' cached
    mkdir -p "$home"
    if debian_refresh once-a-day; then
        version=$(debian_offered "$home/offered" "linux-source/${debian_suites[0]}")
    fi
    if [[ -n $version && ! -e $home/$version/marker ]]; then
        kublk_build "$home" "$version" >&2 || debian_say "kublk $version could not be built"
    fi
    cached=$(debian_resolved "$home" | tail -n 1)
    [[ -n $cached ]] && printf '%s\n' "$home/$cached/kublk"
}

# The directory also holds tests that are programs of their own.
kublk_drop_other_programs() {
    local file
    for file in "$1"/*.c; do
        if [[ $file != */kublk.c ]] && grep -qE '^(int main|TEST_HARNESS_MAIN)' "$file"; then rm "$file"; fi
    done
}

# kublk_build HOME VERSION
kublk_build() {
    local home=$1 version=$2 series work result=0
    series=$(grep -oE '^[0-9]+\.[0-9]+' <<<"$version")
    debian_say "fetching the kernel's source $version to build kublk"
    work=$(mktemp -d "$home/.fetch.XXXXXX")
    mkdir "$work/source" "$work/built"
    # Chained, since the caller tests the result and set -e is off here. The headers are those of that
    # kernel, because the host's are too old.
    debian_unpack "$work" "linux-source-$series=$version" "linux-libc-dev=$version" liburing-dev &&
        tar -xf "$work/usr/src/linux-source-$series.tar.xz" -C "$work/source" --strip-components=5 \
            --wildcards '*/tools/testing/selftests/ublk/*.[ch]' &&
        kublk_drop_other_programs "$work/source" &&
        gcc -static -O3 -D_GNU_SOURCE -I "$work/usr/include" -I "$work/usr/include/x86_64-linux-gnu" \
            -o "$work/built/kublk" "$work"/source/*.c "$work/usr/lib/x86_64-linux-gnu/liburing.a" \
            -lpthread -lm &&
        touch "$work/built/marker" && mv -T "$work/built" "$home/$version" || result=1
    rm -rf "$work"
    return "$result"
}
