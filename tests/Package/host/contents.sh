# shellcheck shell=bash
# The package has a page for every command, documents whose links work, and the licence of each library.
# shellcheck source=tests/Package/host.sh
. tests/Package/host.sh

need_packages groff:groff-base
dpkg-deb --extract "$built"/new/*.deb "$work"
cd "$work/usr/share"

# Shell completion is a second witness of the commands and their options.
# check_pages WORD...
check_pages() {
    local line="${*:+$* }" page word text
    page=man/man8/$(tr ' ' - <<<"qublk${*:+ $*}").8.gz
    text=$(zcat "$page" | groff -man -ww -Tascii -P-cbou -rLL=1000n 2>"$work/warnings")
    same '' "$(<"$work/warnings")"
    pages=$((pages + 1))
    for word in $("$program" "[suggest:${#line}]" "$line"); do
        # The other words are values of arguments.
        [[ $word == -* || $text == *'[command]'* ]] || continue
        [[ $text == *"$word"* ]] || fail "$page does not mention $word"
        [[ $word == -* ]] || check_pages "$@" "$word"
    done
}
pages=0
QUBLK_SOCKET=$work/no-daemon check_pages
same "$pages" "$(find man -type f | wc -l)"
says 0 'Permission denied' zcat man/man8/qublk.8.gz

grep -roP --include='*.md' '\]\(\K[\w./@-]+(?=[)#])' doc/qublk | while IFS=: read -r file link; do
    [[ -e ${file%/*}/$link ]] || fail "$file links to $link, which the package lacks"
done

# A library counts by the first part of its name. The other packages are tools of the build.
libraries=$(grep -oP '^      "\K[A-Za-z.-]+(?=": \{)' "$OLDPWD/src/Cli/packages.lock.json" |
    grep -viE '^(ublk|runtime)\.|Analyzer|ILCompiler|ILLink')
for library in $libraries; do
    [[ $library == System.* || $library == Microsoft.* ]] || library=${library%%.*}
    grep -qF "$library" doc/qublk/copyright || fail "deploy/package/copyright does not name $library"
done
