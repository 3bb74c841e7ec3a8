# shellcheck shell=bash
# Assertions for the scripts in host/ and root/. A command that fails ends the test, and is named.
set -Eeuo pipefail
shopt -s inherit_errexit
trap '((BASH_SUBSHELL)) || echo "FAILED: ${BASH_SOURCE[0]##*/}:$LINENO: $BASH_COMMAND" >&2' ERR

fail() {
    echo "FAILED: $*" >&2
    exit 1
}

# same EXPECTED ACTUAL
same() { [[ $1 == "$2" ]] || fail "line ${BASH_LINENO[0]}: expected '$1', found '$2'"; }

# says CODE TEXT COMMAND...: the command ends with the code, and its output has the text.
says() {
    local code=0 output
    output=$("${@:3}" 2>&1) || code=$?
    [[ $code == "$1" && $output == *"$2"* ]] ||
        fail "'${*:3}' should end with $1 and say '$2', but ended with $code and said: $output"
}

absent() {
    local path
    for path; do [[ ! -e $path && ! -L $path ]] || fail "$path exists"; done
}

# eventually COMMAND...
eventually() {
    local limit=$((SECONDS + 120))
    until "$@" >/dev/null 2>&1; do
        ((SECONDS < limit)) || "$@" || fail "'$*' never succeeded"
        sleep 0.1
    done
}
