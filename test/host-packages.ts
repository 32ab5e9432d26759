import type { HostPackage } from "./tools/rig/install.ts";

/** Programs that tests run on the host. `just ci` and `just test-all` install them; `npm test` never does. */
export const hostPackages: readonly HostPackage[] = [
  { name: "btrfs-progs", provides: "mkfs.btrfs" },
  { name: "caddy", provides: "/usr/bin/caddy" },
  { name: "chromium", provides: "chromium" },
  { name: "fish", provides: "fish" },
  { name: "g++", provides: "g++" },
  { name: "libsystemd-dev", provides: "/usr/include/systemd/sd-journal.h" },
  { name: "libarchive-tools", provides: "bsdtar" },
  { name: "openssh-sftp-server", provides: "/usr/lib/openssh/sftp-server" },
  { name: "openssl", provides: "openssl" },
  { name: "patch", provides: "patch" },
  { name: "perl-base", provides: "perl" },
  { name: "podman", provides: "podman" },
  { name: "postgresql", provides: "/var/lib/dpkg/info/postgresql.list" },
  { name: "python3", provides: "/usr/bin/python3" },
  { name: "restic", provides: "restic" },
  { name: "prometheus", provides: "promtool" },
  { name: "shellcheck", provides: "shellcheck" },
  { name: "spin", provides: "spin" },
  { name: "sqlite3", provides: "sqlite3" },
  { name: "systemd", provides: "systemd-analyze" },
  { name: "tcsh", provides: "tcsh" },
  { name: "xz-utils", provides: "xz" },
  { name: "zsh", provides: "zsh" },
];
