# shellcheck shell=bash
# shellcheck disable=SC2154 # variables of debian.sh
# The disk of a freshly installed Debian 13 host, cached outside the checkout. Needs debian.sh.

# What the pages tell the reader to install. The hosts reach no mirror, so their disk holds a small one.
root_mirrored=nbd-client

# root_resolve KERNEL_DIRECTORY PACKAGES: prints the path of an ext4 image with the kernel's modules and the
# packages, which are separated by commas and may be none.
root_resolve() {
    local kernel=$1 packages=$2 home=$qublk_cache/roots recipe=${BASH_SOURCE[0]%/*} image lock result=0
    image=$home/$({ echo "${kernel##*/} $packages"; cat "$recipe"/{root.sh,terminal.service}; } |
        sha256sum | cut -c 1-16).img
    mkdir -p "$home"
    exec {lock}>"$home/lock"
    flock "$lock"
    find "$home" -name '*.img' -mtime +30 -delete
    [[ -e $image ]] || root_make "$kernel" "$packages" "$recipe" "$image" || result=1
    exec {lock}>&-
    ((result == 0)) && printf '%s\n' "$image"
}

# root_make KERNEL_DIRECTORY PACKAGES RECIPE_DIRECTORY IMAGE
root_make() {
    local kernel=$1 packages=$2 recipe=$3 image=$4 work result=0
    ((EUID == 0)) || prereq_fail 'only root can install Debian into a directory'
    need_packages mmdebstrap:mmdebstrap mke2fs:e2fsprogs dpkg-scanpackages:dpkg-dev
    debian_refresh once-a-day || return 1
    debian_say "installing Debian${packages:+ with $packages} into a disk image"
    work=$(mktemp -d "${image%/*}/.make.XXXXXX")
    cp "$debian_home"/sources/debian.* "$work"
    sed -i -E '/^deb .* trixie-backports /d; s/ trixie-backports//' "$work"/debian.*
    # Chained, since the caller tests the result and set -e is off here.
    # shellcheck disable=SC2016 # mmdebstrap gives the hook its argument
    mmdebstrap --mode=root --variant=minbase \
        --include="systemd-sysv,udev,dbus,kmod,e2fsprogs${packages:+,$packages}" \
        --customize-hook='rm -f "$1"/var/cache/apt/archives/*.deb' \
        --customize-hook='APT_CONFIG=$MMDEBSTRAP_APT_CONFIG apt-get install -d -y '"$root_mirrored" \
        --customize-hook='mkdir "$1/srv/mirror" && mv "$1"/var/cache/apt/archives/*.deb "$1/srv/mirror"' \
        trixie "$work/root" "$work"/debian.* >"$work/log" 2>&1 </dev/null &&
        root_arrange "$work/root" "$kernel" "$recipe" >>"$work/log" 2>&1 &&
        mke2fs -q -t ext4 -E lazy_itable_init=0 -d "$work/root" "$work/image" 16G >>"$work/log" 2>&1 &&
        mv "$work/image" "$image" || result=1
    ((result == 0)) || tail -n 20 "$work/log" >&2
    rm -rf --one-file-system "$work"
    return "$result"
}

# root_arrange ROOT KERNEL_DIRECTORY RECIPE_DIRECTORY
root_arrange() {
    local root=$1 kernel=$2 recipe=$3
    rm -f "$root"/etc/{hostname,resolv.conf,apt/sources.list,apt/sources.list.d/*} &&
        (cd "$root/srv/mirror" && dpkg-scanpackages . >Packages) &&
        echo 'deb [trusted=yes] file:/srv/mirror ./' >"$root/etc/apt/sources.list" &&
        chroot "$root" apt-get update &&
        echo '/dev/vda / ext4 defaults 0 0' >"$root/etc/fstab" &&
        cp -a "$kernel/lib/modules" "$root/usr/lib" &&
        chroot "$root" depmod "$(cat "$kernel/release")" &&
        cp "$recipe/terminal.service" "$root/etc/systemd/system" &&
        chroot "$root" systemctl enable terminal.service &&
        chroot "$root" systemctl mask getty.target timers.target &&
        # Each new boot would rebuild these, which takes long in an emulator.
        chroot "$root" /usr/lib/systemd/systemd-update-done &&
        rm -f "$root"/etc/systemd/system/multi-user.target.wants/{docker,containerd,NetworkManager}.service
}
