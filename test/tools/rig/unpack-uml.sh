#!/bin/bash
# unpack-uml.sh TARGET UNFINISHED: unpacks user-mode-linux from Debian's testing release, with its C library.
set -eu
target=$1 new=$2
[ ! -e "$target" ] || exit 0
rm -rf "$target".*
mkdir -p "$new"
apt-config dump Acquire >"$new/apt.conf"
mmdebstrap --variant=extract --aptopt="$new/apt.conf" --include=user-mode-linux testing "$new/root"
# The kernel executes itself again, so it cannot be started through ld.so.
libraries=$target/usr/lib/x86_64-linux-gnu
patchelf --set-interpreter "$libraries/ld-linux-x86-64.so.2" --force-rpath --set-rpath "$libraries" "$new/root/usr/bin/linux.uml"
mv "$new/root" "$target"
rm -rf "$new"
