# shellcheck shell=bash
# What eng/test installs and builds before the steps of a tier. The first tier needs only the SDK here: its
# scenario installs what it needs itself.

need_test_tools() {
    need_scenario_tools
    need_hypervisor_tools
    # Debian's Python reads a captured stream of the protocol with a library of its own, and libnbd's bindings
    # belong to it.
    need_packages ip:iproute2 /usr/lib/python3/dist-packages/msgpack:python3-msgpack \
        /usr/lib/python3/dist-packages/nbd.py:python3-libnbd xz:xz-utils zstd:zstd bzip2:bzip2 lz4:lz4 zip:zip \
        unzip:unzip curl:curl pgrep:procps chromium:chromium node:nodejs npm:npm tmux:tmux age:age s3cmd:s3cmd \
        /usr/lib/python3/dist-packages/swift/proxy:python3-swift /usr/include/linux:linux-libc-dev lintian:lintian \
        faketime:faketime
    if ! prereq_present promtool; then
        need_packages promtool:prometheus
        # Debian starts it on all addresses; the tests run their own.
        systemctl disable --now prometheus >/dev/null 2>&1 || true
    fi
    npm ci --prefix tests/Browser --ignore-scripts --no-audit --no-fund --loglevel error >/dev/null
    npm ci --prefix tests/Api --ignore-scripts --no-audit --no-fund --loglevel error >/dev/null
}

# build COMMAND...: no test runs if it fails. The compiler's servers end with it.
build() {
    local began=$SECONDS log=${logs:?}/build.log mark=$logs/building code=0
    # A compiler that was killed may have left half a file, which would count as up to date.
    if [[ -e $mark ]]; then
        find src tests -type f -regex '.*/\(obj\|bin\)/Release/.*' -cnewer "$mark" -delete
    fi
    touch "$mark"
    isolated 1h "$@" >"$log" || code=$?
    rm "$mark"
    if ((code != 0)); then
        cat "$log"
        echo 'eng/test: the build failed, so no test has run' >&2
        exit 1
    fi
    echo "eng/test: built in $((SECONDS - began)) s"
}

# prepare TIER PROJECT...
prepare() {
    local tier=$1 project analyzers=false usual=60 how=without
    need_dotnet 10
    export -f compile
    if [[ $tier != quick ]]; then
        announce 'installing the programs that the tests need, where they are missing' 0
        need_test_tools
    fi
    if [[ ${QUBLK_ANALYZERS:-} == true || (-z ${filter:-} && ($tier == ci || $tier == full)) ]]; then
        analyzers=true usual=150 how=with
    fi
    for project in "${@:2}"; do
        announce "compiling $project $how the analyzers" "$usual" 'a first build'
        build bash -c 'compile "$@"' - build "$project" "-p:RunAnalyzers=$analyzers"
    done
    if [[ $tier != quick ]]; then
        build eng/build --guest
        # Now, or a test would compile them while the daemons of others keep their leases. Exit code 77 skips.
        announce 'building the releases that are not in the cache' 60
        # shellcheck disable=SC2016 # for the inner shell
        build bash -c 'for file; do eng/released "$(basename "$file" .txt)" || (($? == 77)) || exit; done' - \
            tests/Cluster/Released/*.txt
        export QUBLK_BINARY=$PWD/artifacts/qublk/qublk
    fi
}
