# shellcheck shell=bash
# shellcheck disable=SC2154 # variables of debian.sh
# Ceph from Debian 13, and a fio that reaches NBD, RBD and vhost-user: Debian's own lacks libblkio, so this one
# is built from Debian's source. Needs debian.sh, gcc and make.

# ceph_resolve: prints the directory of the version offered, or else of a cached one.
ceph_resolve() {
    debian_resolve ceph trixie ceph-osd ceph-mon ceph-common librbd-dev libnbd-dev libblkio-dev qemu-utils \
        qemu-block-extra
}

ceph_keep() {
    echo bin/{ceph,ceph-mon,ceph-osd,monmaptool,rbd,qemu-nbd,python3.13} lib/{x86_64-linux-gnu,python3,python3.13} \
        lib64 include
}

ceph_runs() {
    local command program
    build_fio "$1" >"$1/fio.log" 2>&1 || { tail "$1/fio.log" >&2; return 1; }
    for program in ceph-osd fio; do
        ceph_command "$1" "$program" && "${command[@]}" --version >/dev/null || return 1
    done
}

# build_fio DIRECTORY: only the three libraries come from there, because the compiler is the host's.
build_fio() (
    usr=$1/usr work=$1/root/fio
    debian_sources "$work/sources" trixie &&
        sed -i -E 's/^(Types: )?deb( |$)/\1deb-src\2/; s/Packages/Sources/' "$work"/sources/* &&
        debian_apt "$work" apt-get update && cd "$work" &&
        debian_apt "$work" apt-get source --download-only fio && tar -xf fio_*.orig.tar.gz --strip-components=1 &&
        mkdir -p peer && cp -r "$usr"/include/{rados,rbd,libnbd.h,blkio.h} peer &&
        cp -L "$usr"/lib/x86_64-linux-gnu/lib{rados,rbd,nbd,blkio}.so peer &&
        PKG_CONFIG_PATH=$usr/lib/x86_64-linux-gnu/pkgconfig LDFLAGS="-L$work/peer -Wl,--allow-shlib-undefined" \
            ./configure --extra-cflags="-I$work/peer" --enable-libnbd --disable-native &&
        make -j "$(nproc)" fio && grep -c 'CONFIG_\(LIBBLKIO\|RBD\)$' config-host.h | grep -qx 2 && mv fio "$usr/bin"
)

# ceph_command DIRECTORY PROGRAM: puts the start of the command line into the array "command".
ceph_command() {
    local usr=$1/usr
    debian_loader "$1"
    command[-1]+=:$usr/lib/x86_64-linux-gnu/ceph
    command=(env "PYTHONHOME=$usr" "QEMU_MODULE_DIR=$usr/lib/x86_64-linux-gnu/qemu" "${command[@]}")
    if [[ $2 == ceph ]]; then command+=("$usr/bin/python3.13"); fi
    command+=("$usr/bin/$2")
}
