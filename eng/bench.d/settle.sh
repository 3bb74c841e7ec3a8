# shellcheck shell=bash disable=SC2154 # files: set by the caller

# Writes out what the step before has left in $files, and takes its larger files out of the page cache.
settle() {
    sync -f "$files"
    find "$files" -ignore_readdir_race -type f -size +4M -exec dd if={} iflag=nocache count=0 status=none \;
}
