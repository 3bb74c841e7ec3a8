# shellcheck shell=bash
# For the scripts in host/, which run in the checkout with the directory of the packages as their argument.
# shellcheck source=tests/Package/checks.sh
. tests/Package/checks.sh
# shellcheck source=eng/lib/prereq.sh
. eng/lib/prereq.sh

# shellcheck disable=SC2034 # the scripts use them
built=${1:-} program=${QUBLK_BINARY:-$PWD/artifacts/qublk/qublk}
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

skip() {
    echo "$*"
    exit 77
}

need_history() {
    [[ $(git rev-parse --is-shallow-repository) == false ]] || skip 'this checkout has no history to count'
}

# lint PACKAGE: without errors or warnings. lintian also renders every manual page.
lint() {
    need_packages lintian:lintian
    lintian --allow-root --no-override --fail-on error,warning "$1"
}
