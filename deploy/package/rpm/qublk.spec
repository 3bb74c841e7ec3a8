# eng/package defines "tree", and appends the scripts and the changelog.

# The files are packed as they are staged, and the same input gives the same bytes.
%global __os_install_post %{nil}
%global debug_package %{nil}
%global _build_id_links none
%global _buildhost reproducible
%global use_source_date_epoch_as_buildtime 1
%global clamp_mtime_to_source_date_epoch 1

Name: qublk
Version: @VERSION@
Release: 1
Summary: Replicated block devices
License: Apache-2.0 AND MIT AND BSD-3-Clause
AutoReqProv: no
# By the libraries' names, which all distributions share. .NET loads OpenSSL at run time.
Requires: libc.so.6(GLIBC_@GLIBC@)(64bit), libm.so.6()(64bit), libssl.so.3()(64bit), bash
Requires(pre,preun): coreutils, sed
Recommends: ca-certificates, kmod, tzdata, xfsprogs
Suggests: bash-completion, cryptsetup, e2fsprogs, nbdfuse, nftables, qemu-img

%description
Ublk keeps a volume as raw images on several hosts, so that a filesystem,
database or virtual machine survives the loss of one. A volume is used as a
ublk block device or over NBD.

%install
cp -a "%{tree}/." "%{buildroot}"

%files
%defattr(-,root,root,-)
%dir /etc/qublk
%config(noreplace) /etc/qublk/*
/usr/bin/qublk
/usr/lib/modules-load.d/*
/usr/lib/systemd/system/*
/usr/lib/udev/qublk-is-guest
/usr/lib/udev/rules.d/*
/usr/share/bash-completion/completions/*
/usr/share/fish/vendor_completions.d/*
/usr/share/zsh/site-functions/*
/usr/share/qublk
%doc /usr/share/doc/qublk
%doc /usr/share/man/man8/*
%license /usr/share/licenses/qublk
