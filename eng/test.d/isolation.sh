# shellcheck shell=bash
# Keeps what a step of eng/test starts, mounts and stores from outliving it, however the step or eng/test ends.
#
# As root a step has namespaces of processes and mounts of its own. When its first process ends, the kernel ends the
# others, and its mounts, network namespaces and files in /dev/shm go with them. Otherwise it has a process group.
# Files and loop devices belong to no namespace: they lie in one directory, which is cleared before and after.

# Loop devices are recognized by the directory's name, so a run with another TMPDIR needs another name.
scratch=${TMPDIR:-/tmp}/qublk-$(sha256sum <<<"$UID $(realpath -m "${TMPDIR:-/tmp}")" | cut -c 1-6)
group=
namespaces=(unshare --pid --fork --kill-child --mount-proc bash -c
    'mkdir -p /run/netns && mount -t tmpfs netns /run/netns && mount -t tmpfs shm /dev/shm && "$@"; exit' -)

begin_isolation() {
    # Like /tmp, because some tests act as another user.
    mkdir -m 1777 "$scratch" 2>/dev/null || true
    [[ -d $scratch && -O $scratch && ! -L $scratch ]] ||
        prereq_fail "$scratch is not a directory of this user; set TMPDIR to another place"
    exec {lock}<"$scratch"
    if ! flock --nonblock "$lock"; then
        echo 'eng/test: waiting for another eng/test of this user, because two would disturb each other'
        flock "$lock"
    fi
    if ! "${namespaces[@]}" true 2>/dev/null; then
        namespaces=()
        ((EUID != 0)) || echo 'eng/test: this host refuses namespaces, so a killed run may leave mounts behind'
    fi
    trap end_step EXIT
    trap 'exit 130' INT
    trap 'exit 143' TERM HUP
    end_step
}

# thaw DEVICE: a frozen filesystem outlives its mounts, and so does a killed process that waits for it.
thaw() {
    local place
    compgen -G "/sys/fs/*/${1##*/}" >/dev/null || return 0
    place=$(mktemp -d -p "$scratch")
    # shellcheck disable=SC2016 # The inner shell expands its arguments.
    unshare --mount sh -c 'mount "$1" "$2" && fsfreeze --unfreeze "$2"' - "$1" "$place" 2>/dev/null || true
}

end_step() {
    local device file
    if [[ -n $group ]]; then
        # TERM first, so that scripts can end what they have started outside of the group.
        kill "$group" 2>/dev/null || true
        wait "$group" 2>/dev/null || true
        kill -KILL -- "-$group" 2>/dev/null || true
        group=
    fi
    # The path of a file whose mount is gone has lost its beginning.
    while read -r device file; do
        if [[ $file == */"${scratch##*/}"/* ]]; then
            thaw "$device"
            losetup --detach "$device" || true
        fi
    done < <(losetup --list --noheadings --output NAME,BACK-FILE 2>/dev/null)
    # A process that was just killed may still add a file; the next run deletes that.
    find "$scratch" -xdev -mindepth 1 -delete 2>/dev/null || true
}

# isolated LIMIT COMMAND...: returns the command's exit code, or 124 or 137 if it was ended at the time limit.
isolated() {
    local code=0
    # timeout makes the process group, and ends it when it is told that this script has died.
    TMPDIR=$scratch setpriv --pdeathsig TERM timeout --kill-after=5 "$1" "${namespaces[@]}" "${@:2}" \
        </dev/null {lock}<&- &
    group=$!
    wait "$group" || code=$?
    end_step
    return "$code"
}
