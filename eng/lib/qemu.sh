# shellcheck shell=bash
# The emulator of eng/vm: QEMU and virtiofsd, unpacked and run in place, so that each machine of the project
# behaves the same whatever the host's release is. Debian 12's own QEMU 7.2 loses a race when a kernel
# patches its own code (a stale int3 panics the guest, or it hangs in early boot), leaves garbage in the
# flags after cmpxchg16b, and forks at a third of the speed. Needs debian.sh.

# qemu_resolve: prints the directory of the newest emulator offered, or else of a cached one.
qemu_resolve() { debian_resolve qemu trixie-backports qemu-system-x86 virtiofsd; }

qemu_keep() {
    echo bin/qemu-system-x86_64 libexec/virtiofsd lib/x86_64-linux-gnu lib64 share/qemu share/seabios
}

qemu_runs() {
    local command
    qemu_command "$1" qemu && "${command[@]}" --version >/dev/null &&
        qemu_command "$1" virtiofsd && "${command[@]}" --version >/dev/null
}

# qemu_command DIRECTORY qemu|virtiofsd: puts the start of the command line into the array "command".
qemu_command() {
    local usr=$1/usr
    debian_loader "$1"
    case $2 in
        qemu)
            command+=("$usr/bin/qemu-system-x86_64" -L "$usr/share/qemu" -L "$usr/share/seabios")
            ;;
        virtiofsd) command+=("$usr/libexec/virtiofsd") ;;
    esac
}

# qsd_resolve: prints the directory of the newest qemu-storage-daemon.
qsd_resolve() { debian_resolve qsd trixie-backports qemu-utils; }

qsd_keep() { echo bin/qemu-storage-daemon lib/x86_64-linux-gnu lib64; }

qsd_runs() {
    local command
    qsd_command "$1" qemu-storage-daemon && "${command[@]}" --version >/dev/null
}

# qsd_command DIRECTORY qemu-storage-daemon: as above.
qsd_command() {
    debian_loader "$1"
    command+=("$1/usr/bin/$2")
}
