# shellcheck shell=bash
# Makes each format from a copy of the staging tree. Needs program.sh, and the variables version, level,
# settings and architecture.

# format_fill TREE TEMPLATE: prints a file of deploy/package with the values for its @NAMES@. Installation
# scripts run before the package's files exist and after they are gone, so what they source is copied in.
format_fill() {
    local from=${root:?}/deploy/package
    sed -e "\|^\. \.\./functions.sh$|{r $from/functions.sh" -e 'd}' \
        -e "\|^\. \.\./units.sh$|{r $from/units.sh" -e 'd}' "$from/$2" |
        sed -e "s/@VERSION@/${version:?}/g" -e "s/@LEVEL@/${level:?}/g" -e "s/@SETTINGS@/${settings:?}/g" \
            -e "s/@ARCHITECTURE@/${architecture:?}/g" -e "s/@GLIBC@/$(program_glibc "$1/usr/bin/qublk")/g"
}

format_deb() {
    local tree=$1 file
    mkdir "$tree/DEBIAN"
    for file in control templates config preinst postinst prerm postrm; do
        format_fill "$tree" "debian/$file" >"$tree/DEBIAN/$file"
    done
    chmod 755 "$tree"/DEBIAN/{config,{pre,post}{inst,rm}}
    # Debian's zsh does not look in site-functions below /usr.
    mv "$tree"/usr/share/zsh/{site-functions,vendor-completions}
    package_deb "$tree" "$version"
}

format_rpm() {
    local tree=$1 top=${package_work:?}/rpm compressor=${package_compressor:?} processor=x86_64 script
    [[ $architecture == amd64 ]] || processor=aarch64
    stage_files "$tree/usr/share/licenses/qublk" "$root/LICENSE"
    package_settle "$tree"
    mkdir "$top"
    {
        format_fill "$tree" rpm/qublk.spec
        for script in pre post preun postun; do
            printf '\n%%%s\n' "$script"
            format_fill "$tree" "rpm/$script" | sed 's/%/%%/g'
        done
        printf '\n%%changelog\n* %s %s - %s-1\n- See /usr/share/doc/qublk/changelog.gz.\n' \
            "$(package_date '+%a %b %d %Y')" "${package_maintainer:?}" "$version"
    } >"$top/qublk.spec"
    # HOME: the builder's own macros and package database stay out of it.
    if ! HOME=$top rpmbuild -bb --target "$processor-linux" --define "_topdir $top" --define "_tmppath $top" \
        --define "tree $tree" --define "_binary_payload w${package_effort:?}.${compressor:0:2}dio" \
        "$top/qublk.spec" >"$top/log" 2>&1; then
        tail -n 20 "$top/log" >&2
        package_fail 1 'rpmbuild failed'
    fi
    package_publish "$top"/RPMS/*/*.rpm "qublk_${version}_$architecture.rpm"
    rm -rf "$top"
}

format_tar() {
    local tree=$1 name=qublk_${version}_$architecture
    format_fill "$tree" tar/install >"$tree/install"
    chmod 755 "$tree/install"
    stage_files "$tree/usr/share/doc/qublk" "$root/LICENSE"
    package_settle "$tree"
    tar --create --directory="$tree" --transform="s|^\.|$name|S" --sort=name --format=gnu \
        --owner=0 --group=0 --numeric-owner . |
        gzip --no-name "-$package_effort" >"$package_work/tar"
    package_publish "$package_work/tar" "$name.tar.gz"
}
