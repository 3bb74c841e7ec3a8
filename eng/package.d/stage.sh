# shellcheck shell=bash
# The staging tree: the files that all formats install, as they lie below /usr and /etc. Needs program.sh.

# stage_shared TREE: everything but the program itself.
stage_shared() {
    local usr=$1/usr deploy=${root:?}/deploy unit
    stage_files "$1/etc/qublk" "$deploy/package/qublk.json" "$deploy/qublk/volume-hook"
    chmod 755 "$1/etc/qublk/volume-hook"
    stage_files "$usr/lib/udev/rules.d" "$deploy"/udev/*.rules
    install -t "$usr/lib/udev" "$deploy/udev/qublk-is-guest"
    stage_files "$usr/lib/modules-load.d" "$deploy"/modules-load.d/*
    stage_files "$usr/share/qublk/prometheus" "$deploy"/prometheus/*
    stage_files "$usr/share/qublk/grafana" "$deploy"/grafana/*

    # Without a path, systemd would prefer a forgotten /usr/local/bin/qublk.
    mkdir -p "$usr/lib/systemd/system"
    for unit in "$deploy"/systemd/*; do
        sed -e 's|^ExecStart=qublk |ExecStart=/usr/bin/qublk |' -e 's|deploy/qublk/|/etc/qublk/|' \
            "$unit" >"$usr/lib/systemd/system/${unit##*/}"
    done

    mkdir -p "$usr"/share/{bash-completion/completions,zsh/site-functions,fish/vendor_completions.d}
    program_run completion bash >"$usr/share/bash-completion/completions/qublk"
    program_run completion zsh >"$usr/share/zsh/site-functions/_qublk"
    program_run completion fish >"$usr/share/fish/vendor_completions.d/qublk.fish"

    stage_manual "$usr/share/man/man8" qublk
    stage_documents "$usr/share/doc/qublk"
}

# stage_files DIRECTORY FILE...
stage_files() { install -D -m 644 -t "$1" "${@:2}"; }

# stage_manual DIRECTORY WORD...: the page of the command with these words, and those of its subcommands.
stage_manual() {
    local directory=$1 words="${*:2}" help command
    help=$(program_run "${@:3}" --help)
    awk -f "$root/eng/package.d/manual.awk" -v words="$words" -v version="${version:?}" \
        -v date="$(package_date +%F)" -v reference="$root/docs/reference/command-line.md" <<<"$help" |
        package_gzip "$directory/${words// /-}.8.gz"
    while read -r command; do
        stage_manual "$@" "$command"
    done < <(sed -nE '/^(Commands|[A-Z].* commands):$/,/^$/s/^  ([a-z][a-z0-9-]*).*/\1/p' <<<"$help")
}

# stage_documents DIRECTORY
stage_documents() {
    stage_files "$1" "$root/README.md" "$root/CONTRIBUTING.md" "$root/CHANGELOG.md" "$root/deploy/package/copyright"
    stage_files "$1/examples" "$root/deploy/qublk/qublk.json"
    cp -R "$root/deploy/libvirt" "$root/deploy/backup" "$1/examples"
    cp -R "$root/docs" "$1/docs"
    # The documents link to these files by their places in the checkout.
    mkdir "$1/deploy"
    ln -s ../../../qublk/{prometheus,grafana} ../examples/{libvirt,backup} "$1/deploy"
    stage_source_links "$1"
    package_changelog qublk "$version" "$(program_commit)" | package_gzip "$1/changelog.gz"
    stage_notices | package_gzip "$1/dotnet-notices.txt.gz"
}

# stage_source_links DIRECTORY: a link to a file that only the checkout has becomes text that names the file.
stage_source_links() {
    local links page link
    links=$(grep -roP --include='*.md' '\]\(\K[\w./@-]+(?=[)#])' "$1")
    while IFS=: read -r page link; do
        [[ ! -e ${page%/*}/$link ]] || continue
        # A missing page of the manual is a mistake, which must stay visible to the tests.
        [[ $(realpath -m --relative-to "$1" "${page%/*}/$link") != docs/* ]] || continue
        sed -i -zE "s|\[([^][]*)\]\($link(#[^)]*)?\)|\1 (\`${link##*../}\` in the source code)|g" "$page"
    done <<<"$links"
}

# The notices for the code of others in the .NET runtime, which is linked into the program.
stage_notices() {
    need_dotnet
    local home
    home=$(dirname "$(realpath "$(command -v dotnet)")")
    [[ -r $home/ThirdPartyNotices.txt ]] ||
        package_fail 3 "the .NET SDK in $home lacks ThirdPartyNotices.txt, which the packages must contain"
    cat "$home/ThirdPartyNotices.txt"
}
