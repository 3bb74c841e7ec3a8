#!/bin/sh
# Restores a backup of this repository as a raw disk image, without qublk.
#
#   sh restore.sh                         lists the backups
#   sh restore.sh BACKUP FILE [KEY-FILE]  BACKUP is VOLUME/TIME, or VOLUME for its newest backup
#
# It needs zstd, and dd, sha256sum, mv and rm of coreutils; for an encrypted repository also age and the
# restore key. Copy a repository in S3 to a directory first.
#
# backups/VOLUME/TIME is a text: "size BYTES", the lines below, and last the SHA-256 of all lines before. The
# NAME of some data is its SHA-256; if it is encrypted, its HMAC-SHA-256 with the key in naming-key.age.
#
# Format 1 has a line "N NAME" for each MiB N that is not all zeros. That MiB is
# chunks/<2 digits of NAME>/NAME.zst, or NAME.zst.age.
#
# In format 2, a BLOB is the words "PACK OFFSET LENGTH PLAIN-LENGTH NAME": that part of
# packs/<2 digits of PACK>/PACK, which is a zstd frame. Only blobs of data are encrypted. A manifest has lines
# "section N BYTES BLOB". That blob has lines "segment N MASK BLOB ..." for the Nth 64 MiB of the image. That
# blob in turn has lines "blob BLOB", each followed by lines "TO FROM COUNT": so many sectors of 512 bytes go
# from that blob of data to the segment.
set -eu
LC_ALL=C
export LC_ALL
umask 077

fail() {
    printf 'restore.sh: %s\n' "$1" >&2
    exit 1
}

# bytes HEX MASK: sets $escapes to these bytes, each XOR the mask, as printf reads them.
bytes() {
    escapes='' rest=$1
    while [ -n "$rest" ]; do
        byte=$((0x${rest%"${rest#??}"} ^ $2))
        escapes="$escapes\\0$((byte / 64))$((byte / 8 % 8))$((byte % 8))"
        rest=${rest#??}
    done
}

# decrypt FILE
decrypt() {
    if [ -z "$keys" ]; then age -d -i "$key" "$1"; else printf %b "$keys" | age -d -i /dev/stdin "$1"; fi
}

# unpack FILE NAME TARGET KEY: writes the plain bytes of FILE, if they have that name. KEY is empty unless they
# are encrypted.
unpack() {
    if [ -z "$4" ]; then
        zstd -dcq <"$1" >"$3" || return 1
        sum=$(sha256sum <"$3")
    else
        decrypt "$1" | zstd -dcq >"$3" || return 1
        sum=$({ printf %b "$inner" && dd if="$3" bs=1048576 2>/dev/null; } | sha256sum)
        bytes "${sum%% *}" 0
        sum=$(printf %b "$outer$escapes" | sha256sum)
    fi
    [ "${sum%% *}" = "$2" ]
}

# fetch BLOB TARGET KEY
fetch() {
    object=$here/packs/${1%"${1#??}"}/$1
    if ! dd if="$object" of="$piece.blob" bs=1048576 iflag=skip_bytes,count_bytes skip="$2" count="$3" \
        2>/dev/null || ! unpack "$piece.blob" "$5" "$6" "$7"; then
        fail "cannot unpack $object: it is damaged or missing, or the disk is full"
    fi
}

# put TO FROM COUNT: copies bytes from $piece to the image.
put() {
    dd if="$piece" of="$partial" bs=1048576 iflag=skip_bytes,count_bytes oflag=seek_bytes conv=notrunc \
        seek="$1" skip="$2" count="$3" 2>/dev/null || fail "cannot write $partial; is its disk full?"
}

restore_chunks() {
    while read -r number name; do
        case $number in *[!0-9]*) continue ;; esac
        object=$here/chunks/${name%"${name#??}"}/$name.zst${key:+.age}
        unpack "$object" "$name" "$piece" "$key" ||
            fail "cannot unpack the chunk at $number MiB: $object is damaged or missing, or the disk is full"
        put $((number * 1048576)) 0 1048576
    done <"$manifest"
}

# restore_segment N
restore_segment() {
    while read -r first second third length plain name; do
        case $first in
        blob) fetch "$second" "$third" "$length" "$plain" "$name" "$piece" "$key" ;;
        *)
            case $1$first$second$third in *[!0-9]*) fail "the index of segment $1 is not valid" ;; esac
            put $(($1 * 67108864 + first * 512)) $((second * 512)) $((third * 512))
            ;;
        esac
    done <"$piece.segment"
}

restore_packs() {
    while read -r word _ _ pack offset length plain name; do
        [ "$word" = section ] || continue
        fetch "$pack" "$offset" "$length" "$plain" "$name" "$piece.section" ''
        while read -r word number _ pack offset length plain name _; do
            [ "$word" = segment ] || continue
            fetch "$pack" "$offset" "$length" "$plain" "$name" "$piece.segment" ''
            restore_segment "$number"
        done <"$piece.section"
    done <"$manifest"
}

case $0 in */*) here=${0%/*} ;; *) here=. ;; esac
if [ $# -eq 0 ]; then
    for manifest in "$here"/backups/*/*Z; do
        [ ! -f "$manifest" ] || printf '%s\n' "${manifest#"$here"/backups/}"
    done
    exit 0
fi
if [ $# -lt 2 ] || [ $# -gt 3 ] || [ -z "$1" ] || [ -z "$2" ]; then
    fail "usage: sh restore.sh [BACKUP FILE [KEY-FILE]]"
fi

manifest=$here/backups/$1 key=${3:-}
case $2 in /*) image=$2 ;; *) image=./$2 ;; esac
origin=''
for newest in "$manifest"/*Z; do
    [ -f "$newest" ] || continue
    # A mark is the volume's ID and 48 more digits.
    while read -r word value; do
        if [ "$word" != mark ] || [ ${#value} -ne 80 ]; then continue; fi
        value=$(printf %.32s "$value")
        [ "${origin:-$value}" = "$value" ] ||
            fail "several volumes have had the name $1; give a full name from this list: sh $0"
        origin=$value
        break
    done <"$newest"
    manifest=$newest
done
[ -f "$manifest" ] || fail "there is no backup $1; to list them: sh $0"
if [ -e "$image" ] || [ -L "$image" ]; then fail "$image exists; name a new file"; fi
if [ -f "$here/naming-key.age" ] || [ -f "$here/spare/naming-key.age" ]; then
    [ -n "$key" ] || fail "the repository is encrypted; name the file of its restore key last"
else
    key=''
fi
for program in zstd dd sha256sum ${key:+age}; do
    command -v "$program" >/dev/null || fail "install $program"
done

if [ -n "$key" ]; then
    # The file is read once, as it may be a pipe. Editors add marks and blanks; read drops the zeros of UTF-16.
    [ -r "$key" ] || fail "cannot read $key"
    keys=''
    while IFS= read -r line || [ -n "$line" ]; do
        case $line in *AGE-SECRET-KEY-1*)
            line=${line#*AGE-SECRET-KEY-1}
            keys="${keys}AGE-SECRET-KEY-1${line%%[!0-9A-Z]*}\\n"
            ;;
        esac
    done <"$key"
    secret=$(decrypt "$here/naming-key.age" || decrypt "$here/spare/naming-key.age") ||
        fail "$key does not open this repository"
    secret=${secret##*-}$(printf %064d 0)
    bytes "$secret" 54 && inner=$escapes
    bytes "$secret" 92 && outer=$escapes
fi

format='' size='' expected='' volume='' taken=''
while read -r word value; do
    case $word in
    qublk-backup) format=$value ;;
    volume) volume=$value ;;
    taken) taken=$value ;;
    size) size=$value ;;
    sha256) expected=$value ;;
    esac
done <"$manifest"
case $format in 1 | 2) ;; *) fail "$manifest is damaged, or has a later format than this script" ;; esac
sum=$(while IFS= read -r line; do
    [ "$line" = "sha256 $expected" ] || printf '%s\n' "$line"
done <"$manifest" | sha256sum)
[ "${sum%% *}" = "$expected" ] || fail "$manifest is damaged: its checksum does not match"
[ "${manifest##*/}" = "$taken" ] || fail "$manifest is the backup $volume/$taken under another name"

partial=$image.partial-$$ piece=$image.piece-$$
trap 'rm -f "$partial" "$piece" "$piece.blob" "$piece.section" "$piece.segment"' EXIT
trap 'exit 130' HUP INT TERM
for file in "$partial" "$piece" "$piece.blob" "$piece.section" "$piece.segment"; do
    (set -C && : >"$file") || fail "cannot create $image"
done
dd if=/dev/null of="$partial" bs=1 seek="$size" 2>/dev/null || fail "cannot make a file of $size bytes"
if [ "$format" = 1 ]; then restore_chunks; else restore_packs; fi
dd if=/dev/null of="$partial" conv=notrunc,fsync 2>/dev/null || fail "cannot sync $partial"
mv "$partial" "$image"
printf '%s is restored to %s\n' "$volume/$taken" "$2"
