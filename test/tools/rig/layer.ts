import { createHash } from "node:crypto";

// What machines have beside the usual packages is a layer on the rig's base: an overlay keeps what apt adds to it.

/**
 * The script that makes a layer, in a mount namespace of its own: `BASE LAYER UNFINISHED PACKAGE...`. apt fetches as the host's
 * does (its proxy, its mirrors' odd dates); services are disabled, for they are started by those who want them.
 */
const BUILD = `
base=$1 layer=$2 new=$3; shift 3
[ -e "$layer" ] && exit 0
rm -rf "$layer".*
root=$new/root
mkdir -p "$new/upper" "$new/work" "$root" && mount -t overlay layer -o "lowerdir=$base,upperdir=$new/upper,workdir=$new/work" "$root" || exit
mount -t proc proc "$root/proc"
[ -e "$root/etc/resolv.conf" ] || : >"$root/etc/resolv.conf"
mount --bind /etc/resolv.conf "$root/etc/resolv.conf"
apt-config dump Acquire >"$root/tmp/apt.conf"
printf '#!/bin/sh\\nexit 101\\n' >"$root/usr/sbin/policy-rc.d" && chmod 755 "$root/usr/sbin/policy-rc.d"
before=$(ls "$root/usr/lib/systemd/system")
inside() { chroot "$root" env DEBIAN_FRONTEND=noninteractive APT_CONFIG=/tmp/apt.conf "$@" >&2; }
inside apt-get -qq update &&
  inside apt-get -qq -y --no-install-recommends -o DPkg::Options::=--force-unsafe-io install "$@" || exit
for unit in $(comm -13 <(echo "$before") <(ls "$root/usr/lib/systemd/system") | grep -v @); do inside systemctl -q disable "$unit"; done
inside apt-get clean
rm -rf "$root/usr/sbin/policy-rc.d" "$root/tmp/apt.conf" "$root"/var/lib/apt/lists/*
umount -R "$root" && sync -f "$new" && mv "$new/upper" "$layer" && rm -rf "$new"`;

/** Its name changes with what it lies on, and with what is in it. */
export function layerName(base: string, packages: readonly string[]): string {
  const hash = createHash("sha256").update([base, BUILD, ...packages].join("\n"));
  return `layer-${hash.digest("hex").slice(0, 12)}`;
}

export const buildLayer = (
  base: string,
  layer: string,
  unfinished: string,
  packages: readonly string[],
): string[] => ["bash", "-c", BUILD, "build", base, layer, unfinished, ...packages];
