# shellcheck shell=bash
# Another user, at another time and place and with another umask, gets the same bytes.
# shellcheck source=tests/Package/host.sh
. tests/Package/host.sh

mkdir "$work/checkout"
cp -R --parents .git eng deploy docs README.md CONTRIBUTING.md CHANGELOG.md LICENSE Directory.Build.props \
    "$work/checkout"
cp "$program" "$work/program"
user=()
if ((EUID == 0)); then
    chown -R 65534:65534 "$work"
    user=(setpriv --reuid=65534 --regid=65534 --clear-groups)
fi
cd "$work"
umask 077
HOME=$work TZ=Asia/Tokyo "${user[@]}" checkout/eng/package --fast --binary program --output again
diff --recursive "$built/new" again
