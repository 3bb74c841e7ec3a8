# shellcheck shell=bash
# Helm, which Debian does not have. Needs prereq.sh and debian.sh.

# need_helm: puts helm on PATH. If the machine has none, it installs that of conda-forge into the cache.
need_helm() {
    local home=${qublk_cache:?}/helm
    PATH=$PATH:$home/bin
    if command -v helm >/dev/null; then return; fi
    command -v micromamba >/dev/null || prereq_fail 'Helm is missing. Put helm or micromamba on PATH'
    micromamba create --yes --quiet --prefix "$home" --channel conda-forge kubernetes-helm >/dev/null
}
