# shellcheck shell=bash
# A libnbd that knows extended headers, which is 1.18 and later, whatever the host's release has: its
# programs, and Python with its bindings. Needs debian.sh.

# libnbd_resolve: prints the directory of the version offered, or else of a cached one.
libnbd_resolve() { debian_resolve libnbd trixie libnbd-bin python3-libnbd; }

libnbd_keep() {
    echo bin/nbdinfo bin/nbdcopy bin/python3.13 lib/x86_64-linux-gnu lib/python3 lib/python3.13 lib64
}

libnbd_runs() {
    local command
    libnbd_command "$1" nbdinfo && "${command[@]}" --version >/dev/null &&
        libnbd_command "$1" nbdsh && "${command[@]}" --version >/dev/null
}

# libnbd_command DIRECTORY nbdinfo|nbdcopy|nbdsh|python3: puts the start of the command line into the array
# "command".
libnbd_command() {
    local usr=$1/usr
    debian_loader "$1"
    case $2 in
        nbdsh | python3) command=(env "PYTHONHOME=$usr" "${command[@]}" "$usr/bin/python3.13") ;;
        *) command+=("$usr/bin/$2") ;;
    esac
    if [[ $2 == nbdsh ]]; then command+=(-m nbd); fi
}
