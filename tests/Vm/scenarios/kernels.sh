#!/usr/bin/env bash
# title: what differs between kernels: partitions, a shared ring, unaligned memory, a hung disk, containers
# disk: 1G 64M
# memory: 1G
# timeout: 400
# kernels: newest 7.2 6.18 6.17 6.16 6.12
. "$(dirname "$0")/lib.sh"

partitions() {
    image=$(new_image parts.img 32M)
    printf ',16M\n,\n' | sfdisk --quiet "$image"
    dev=$(attach "$image")
    within 10 test -b "${dev}p2"
    make_fs ext4 "${dev}p1"
    mkdir -p /mnt/fs
    mount "${dev}p1" /mnt/fs
    expect_code 6 "$qublk" local detach "$dev"
    umount /mnt/fs

    # As a hypervisor opens its disks: not exclusively.
    for opened in "$dev" "${dev}p2"; do
        exec 3<"$opened"
        expect_code 6 "$qublk" local detach "$dev" 3<&-
        exec 3<&-
    done
    detach "$dev"
}

# Up to 6.12 a file that has left a ring's table stays open until the commands of the other devices end.
shared_ring() {
    mapfile -t shared < <(attach "$(new_image a.img 8M)" "$(new_image b.img 8M)")
    detach "${shared[0]}"
    # Its number and the lock of its image are free.
    again=$(attach "$store/a.img" --id "$(number "${shared[0]}")")
    dd if="${shared[1]}" of=/dev/null bs=4k count=1 iflag=direct status=none
    detach "$again"
    detach "${shared[1]}"
}

# Memory that begins 512 bytes into a page falls into pieces that 6.16 and 6.17 pass to no disk with 4K sectors.
unaligned_memory() {
    local id=00000000000000000000000000000001
    modprobe loop
    disk=$(losetup --find --show --sector-size 4096 "$(new_image 4k.img 256M)")
    make_fs ext4 "$disk"
    mkdir -p /mnt/4k
    mount "$disk" /mnt/4k
    truncate -s 8M /mnt/4k/one.img
    single=$(attach /mnt/4k/one.img --write-copy off)
    # Only one replica, so that no other one answers in its place.
    "$qublk" replica format /mnt/4k/a.img --size 8M --cluster "$id" --volume "$id" --replica 1 >/dev/null
    mirror=$("$qublk" local mirror --background /mnt/4k/a.img | awk '{ print $1; exit }')
    verify_fio --ioengine=psync --direct=1 --rw=write --bs=256k --size=2M --mem_align=512 \
        --name=single --filename="$single" --name=mirror --filename="$mirror"
    for dev in "$single" "$mirror"; do
        [[ $(field "$dev" errors) == 0 ]] || fail "$dev counted errors"
        detach "$dev"
    done
    umount /mnt/4k
    losetup --detach "$disk"
}

hung_disk() {
    export DM_DISABLE_UDEV=1
    modprobe dm-mod
    dmsetup create hung --table "0 $(blockdev --getsz /dev/vdb) linear /dev/vdb 0"
    dev=$(attach /dev/mapper/hung --request-timeout 2)
    dmsetup suspend --nolockfs hung
    dd if="$dev" of=/dev/null bs=4k count=1 iflag=direct 2>/tmp/dd.log &
    within 20 grep -q 'timed out' /tmp/dd.log
    dmsetup resume hung
    dd if="$dev" of=/dev/null bs=4k count=1 iflag=direct status=none
    detach "$dev"
    within 20 dmsetup remove hung
}

# The server is process 1 of its namespace, and so is the one that takes over.
pid_namespace() {
    local contained=(unshare --pid --fork --kill-child --mount-proc "$qublk")
    image=$(new_image contained.img 8M)
    if [[ $(uname -r) =~ ^6\.1[678]\. ]] && ! "${contained[@]}" doctor >/tmp/doctor.log; then
        grep -q 'PID namespace' /tmp/doctor.log || fail "$(cat /tmp/doctor.log)"
        expect_code 3 "${contained[@]}" local attach "$image"
        says 'PID namespace'
        say 'this kernel refuses, and the program says why'
        return
    fi
    "${contained[@]}" local attach "$image" --id 9 &
    within 30 test -e /run/qublk/local/9.json
    echo kept | dd of=/dev/ublkb9 bs=4k conv=sync oflag=direct status=none
    kill -9 $!
    "${contained[@]}" local recover 9 &
    dd if=/dev/ublkb9 bs=4k count=1 iflag=direct status=none | grep -aq kept
    "${contained[@]}" local detach 9
    wait $!
}

doctor() {
    expect_code 0 "$qublk" doctor
    # Each capability works exactly from the kernel that doctor names.
    for capability in node nbd ublk zero-copy resize quiesce safe-stop; do
        read -r _ works least _ <<<"$(grep "^$capability " <<<"$message")"
        if sort -VC <<<"$least"$'\n'"$(uname -r)"; then expected=yes; else expected=no; fi
        [[ $works == "$expected" ]] || fail "$capability on $(uname -r): $message"
    done
    expect_code 3 setpriv --bounding-set -sys_admin "$qublk" doctor
    says CAP_SYS_ADMIN
    says 'verdict: nbd-only'
    expect_code 0 setpriv --bounding-set -sys_resource "$qublk" doctor
    says 'warning  out-of-memory protection'
    says 'warning  write-back mark'
    # A container that was given the control device only.
    # shellcheck disable=SC2016 # for the inner shell
    expect_code 3 unshare --mount sh -c 'mkdir /tmp/dev && cp -a /dev/ublk-control /dev/null /dev/zero /dev/urandom /tmp/dev &&
        mount --bind /tmp/dev /dev && exec "$0" doctor' "$qublk"
    says "the host's /dev"
    no_io_errors
}

make_store
for part in doctor partitions shared_ring unaligned_memory hung_disk pid_namespace; do
    say "$part"
    "$part"
done
! compgen -G '/dev/ublkc*' || fail 'a device was left behind'
