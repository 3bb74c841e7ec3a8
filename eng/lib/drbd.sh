# shellcheck shell=bash
# The programs that set up the kernel's DRBD 8.4, unpacked and run in place: installed, their package would
# bring units and rules of udev. Needs debian.sh.

# drbd_resolve: prints the directory of the newest version offered, or else of a cached one.
drbd_resolve() { debian_resolve drbd trixie drbd-utils; }

drbd_keep() { echo lib/drbd sbin/drbdmeta lib/x86_64-linux-gnu lib64; }

drbd_runs() {
    local command tool
    for tool in drbdsetup drbdmeta; do
        drbd_command "$1" "$tool"
        [[ $("${command[@]}" help 2>&1) == *USAGE* ]] || return 1
    done
}

# drbd_command DIRECTORY drbdsetup|drbdmeta: puts the start of the command line into the array "command".
drbd_command() {
    debian_loader "$1"
    case $2 in
        drbdsetup) command+=("$1/usr/lib/drbd/drbdsetup-84") ;;
        drbdmeta) command+=("$1/usr/sbin/drbdmeta") ;;
    esac
}
