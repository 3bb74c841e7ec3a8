# shellcheck shell=bash
# The program that is packed: builds it, and asks it what the packages must know. Needs common.sh.

case $(uname -m) in
    aarch64) program_host=arm64 ;;
    *) program_host=amd64 ;;
esac

# program_build ARCHITECTURE: prints the path of the built program.
program_build() {
    if [[ $1 == "$program_host" ]]; then
        "${root:?}/eng/build" >&2
        echo "$root/artifacts/qublk/qublk"
    elif [[ $1 == arm64 ]]; then
        "$root/eng/build" --arm64 >&2
        echo "$root/artifacts/arm64/qublk"
    else
        package_fail 3 "this host cannot build for $1; build there, and give the program with --binary"
    fi
}

# program_architecture FILE
program_architecture() {
    [[ -f $1 ]] || package_fail 5 "there is no file $1"
    case $(readelf --file-header "$1" 2>/dev/null) in
        *X86-64*) echo amd64 ;;
        *AArch64*) echo arm64 ;;
        *) package_fail 7 "$1 is no native program for amd64 or arm64; eng/build makes one" ;;
    esac
}

# program_glibc FILE: the oldest C library with which it starts.
program_glibc() { readelf --version-info "$1" | grep -oP 'GLIBC_\K[0-9.]+' | sort -V | tail -n 1; }

# program_open FILE: program_run will run it, emulated if it is for another processor. Sets program_version.
program_open() {
    # Its help uses the name by which it is called.
    install "$1" "${package_work:?}/qublk"
    program_command=("$package_work/qublk")
    case $program_host-$(program_architecture "$1") in
        amd64-arm64)
            need_packages qemu-aarch64:qemu-user /usr/aarch64-linux-gnu/lib/libc.so.6:libc6-arm64-cross
            program_command=(qemu-aarch64 -L /usr/aarch64-linux-gnu "$package_work/qublk")
            ;;
        arm64-amd64)
            need_packages qemu-x86_64:qemu-user /usr/x86_64-linux-gnu/lib/libc.so.6:libc6-amd64-cross
            program_command=(qemu-x86_64 -L /usr/x86_64-linux-gnu "$package_work/qublk")
            ;;
    esac
    program_version=$(program_run --version) || true
    [[ $program_version =~ ^[0-9]+\.[0-9]+\.[0-9]+(\+[0-9a-f]+)?$ ]] ||
        package_fail 7 "$1 is not qublk: it does not print its version; eng/build makes the program"
}

# Without the builder's variables, which could show in the help as defaults.
program_run() { env -i PATH="$PATH" "${program_command[@]}" "$@" </dev/null; }

program_commit() { echo "${program_version#*+}"; }

program_package_version() { package_version "$(program_commit)" "${program_version%+*}"; }

# The highest level of a data directory that it opens. A program that cannot tell opens only level 0.
program_level() {
    local level
    level=$(program_run upgrade check --data "$package_work/no-node" --json 2>/dev/null |
        grep -oP '"programLevel": *\K[0-9]+') || true
    echo "${level:-0}"
}

# The names of its settings, with spaces between them. Every release lists them when it refuses another name.
program_settings() {
    local answer list="no setting 'unknown'; (there are|use one of) ([a-z0-9, -]+)"
    echo '{ "unknown": "" }' >"$package_work/unknown.json"
    answer=$(program_run serve --config "$package_work/unknown.json" --data "$package_work/no-node" \
        --run "$package_work/no-run" 2>&1) || true
    [[ $answer =~ $list ]] || package_fail 7 "the program does not list its settings; it says: $answer"
    echo "${BASH_REMATCH[2]//,/}"
}
