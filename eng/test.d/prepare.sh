# shellcheck shell=bash
# What eng/test builds and installs: the solution at first, and then what each step needs.

# The exit code of each need that was built, so that none is built twice.
declare -A provided=()

# build COMMAND...: the compiler's servers end with it.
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
        return 1
    fi
    echo "eng/test: built in $((SECONDS - began)) s"
}

# build_projects ANALYZERS PROJECT...
build_projects() {
    local project usual=90 how=without
    need_dotnet
    export -f compile
    if [[ $1 == true ]]; then usual=150 how=with; fi
    for project in "${@:2}"; do
        announce "compiling $project $how the analyzers" "$usual" 'a first build'
        if ! build bash -c 'compile "$@"' - build "$project" "-p:RunAnalyzers=$1"; then
            echo 'eng/test: the build failed, so no test has run' >&2
            exit 1
        fi
    done
}

# build_need WORD
build_need() {
    case $1 in
        *:*) ;;
        native) build eng/build --guest ;;
        release)
            # Now, or a test would compile it while the daemons of others keep their leases. Exit code 77 skips.
            announce 'building release 0.5, unless it is in the cache' 60
            # shellcheck disable=SC2016 # for the inner shell
            build bash -c 'eng/released 044a288 || (($? == 77))'
            ;;
        *)
            # Debian's is too old, and npm itself refuses an older one.
            if ! command -v npm >/dev/null; then
                echo 'Node.js 26 is missing. Install it (https://nodejs.org) and put it on PATH'
                return 1
            fi
            npm ci --prefix "${1%/package.json}" --ignore-scripts --no-audit --no-fund --loglevel error >/dev/null
            ;;
    esac
}

# provide NEEDS LOG: returns 3 if a package is missing, and 1 if a build fails. The last line of LOG says which.
provide() {
    local needs need
    (install_packages "$1") 2>&1 | tee "$2" || return 3
    read -r -a needs <<<"$1"
    for need in "${needs[@]}"; do
        if [[ -z ${provided[$need]:-} ]]; then
            provided[$need]=0
            build_need "$need" || provided[$need]=$?
        fi
        if [[ ${provided[$need]} != 0 ]]; then
            echo "the step needs '$need', whose build has failed" >"$2"
            return 1
        fi
    done
}
