#!/bin/bash
# download-packages.sh BASE REPOSITORY UNFINISHED PACKAGE...: makes an apt repository of the packages that a machine with the image
# BASE would download to install or reinstall these. Run it in a mount namespace of its own.
set -e
base=$1 repository=$2 new=$3 root=$3/root
shift 3
[ ! -e "$repository" ] || exit 0
mkdir -p "$new/upper" "$new/work" "$new/packages" "$root"
mount -t overlay layer -o "lowerdir=$base,upperdir=$new/upper,workdir=$new/work" "$root"
cp --remove-destination /etc/resolv.conf "$root/etc/resolv.conf"
apt-config dump Acquire >"$root/tmp/apt.conf"
apt_get() { chroot "$root" env APT_CONFIG=/tmp/apt.conf apt-get -qq "$@" >&2; }
apt_get update
apt_get -y --no-install-recommends --download-only install --reinstall "$@"
cd "$new/packages"
for file in "$root"/var/cache/apt/archives/*.deb; do
  name=${file##*/} name=${name%%_*}.deb
  cp "$file" "$name"
  dpkg-deb --field "$name"
  printf '%s\n' "Filename: ./$name" "Size: $(stat -c %s "$name")" "SHA256: $(sha256sum <"$name" | cut -d' ' -f1)" ''
done >Packages
umount "$root"
mv "$new/packages" "$repository"
rm -rf "$new"
