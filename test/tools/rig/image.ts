import { spawn } from "node:child_process";
import { createHash } from "node:crypto";
import { existsSync, mkdirSync, readFileSync, rmSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { buildLayer, layerName } from "./layer.ts";
import { signal } from "./process.ts";

/** Where every rig and the base image live. */
export const rigHome = process.env.FLOTILLA_RIG_DIR ?? "/var/tmp/flotilla-rig";

const PACKAGES = [
  ...["systemd", "systemd-sysv", "dbus", "openssh-server", "sudo", "iproute2", "iputils-ping", "procps"],
  ...["netcat-openbsd", "e2fsprogs", "redis-server", "restic"],
  // Parts of a default Debian that change how logins, user lookups, clocks and logs behave.
  ...["libpam-systemd", "dbus-user-session", "libnss-systemd", "systemd-timesyncd"],
  ...["cron", "logrotate", "netbase", "ca-certificates", "less"],
  // The host's Node, which is bound into the machines, needs this, and the libatomic that Redis brings.
  "libstdc++6",
];

/**
 * systemd-timesyncd runs so that bootstrap detects it, although it normally stays off in a container. It asks only loopback
 * and has no CAP_SYS_TIME, so it cannot change the host's clock.
 */
const IDLE_TIMESYNCD = `cd "$1/etc/systemd" && mkdir -p timesyncd.conf.d system/systemd-timesyncd.service.d &&
printf '%s\\n' '[Time]' NTP=127.0.0.1 FallbackNTP=127.0.0.1 >timesyncd.conf.d/rig.conf &&
printf '%s\\n' '[Unit]' ConditionVirtualization= '[Service]' AmbientCapabilities= CapabilityBoundingSet= \
  >system/systemd-timesyncd.service.d/rig.conf`;

// $1 is the new root. Machines get their host keys and ids of their own later, on their own disks.
const CUSTOMIZE = [
  'chroot "$1" systemctl disable redis-server.service',
  'chroot "$1" systemctl enable systemd-networkd.service',
  IDLE_TIMESYNCD,
  'chroot "$1" useradd --create-home --shell /bin/bash ops',
  'echo "ops ALL=(ALL) NOPASSWD: ALL" >"$1/etc/sudoers.d/ops" && chmod 440 "$1/etc/sudoers.d/ops"',
  'echo "AuthorizedKeysFile .ssh/authorized_keys /etc/ssh/rig_keys" >"$1/etc/ssh/sshd_config.d/rig.conf"',
  'rm -f "$1"/etc/ssh/ssh_host_* "$1/etc/hostname" && : >"$1/etc/machine-id"',
];

/** Debian releases that machines can have, the oldest first. */
const releases = ["bookworm", "trixie"] as const;
export type Release = (typeof releases)[number];

/** The host's own Debian release, so that the host's Node finds a C library as new as its own; else Debian 12. */
function hostRelease(): Release {
  const text = existsSync("/etc/os-release") ? readFileSync("/etc/os-release", "utf8") : "";
  const codename = /^VERSION_CODENAME=(\w+)$/m.exec(text)?.[1];
  return releases.find((release) => release === codename) ?? "bookworm";
}

/** The releases of machines, m1 first and then in turn; `FLOTILLA_RIG_RELEASES` names others than the usual one. */
export function releasesAsked(usual: Release = hostRelease()): readonly Release[] {
  const asked = (process.env["FLOTILLA_RIG_RELEASES"] ?? usual).split(/[ ,]+/);
  return asked.map((name) => {
    const found = releases.find((release) => release === name);
    if (found === undefined) {
      throw new Error(`FLOTILLA_RIG_RELEASES: ${name}: there are ${releases.join(" and ")}`);
    }

    return found;
  });
}

/** Data move between machines of all releases, and an older redis cannot read those of a newer one: all have the older. */
const OLDER_REDIS = `for each in "$1"/etc/apt/sources.list "$1"/etc/apt/sources.list.d/*; do
  [ ! -e "$each" ] || sed "s/\\b${releases[1]}\\b/${releases[0]}/g" "$each" >"\${each%/*}/older-\${each##*/}" || exit
done
[ ! -e "$1"/etc/apt/older-sources.list ] || mv "$1"/etc/apt/older-sources.list "$1"/etc/apt/sources.list.d/older.list
printf 'Package: redis*\\nPin: release n=${releases[0]}\\nPin-Priority: 1001\\n' >"$1"/etc/apt/preferences.d/older-redis`;

/** What the base image is made with. */
const argumentsFor = (release: Release): readonly string[] => [
  "--variant=minbase",
  `--include=${PACKAGES.join(",")}`,
  ...(release === releases[0] ? [] : [`--setup-hook=${OLDER_REDIS}`]),
  ...CUSTOMIZE.map((hook) => `--customize-hook=${hook}`),
  release,
];

/** The base image of this version of the rig: the name changes with its content. */
function baseDirectory(release: Release): string {
  const hash = createHash("sha256").update(argumentsFor(release).join("\n")).digest("hex");
  return `${rigHome}/base-${hash.slice(0, 12)}`;
}

/** What a machine of this release with these packages, beside the usual ones, begins with: overlayfs's lower directories, the topmost first. */
export function baseImage(release: Release, packages: readonly string[] = []): string {
  const base = baseDirectory(release);
  return packages.length === 0 ? base : `${rigHome}/${layerName(base, packages)}:${base}`;
}

// Under the lock: built by one, waited for by the others. It gets its name only when it is complete.
const BUILD = `
base=$1 new=$2; shift 2
[ -e "$base" ] && exit 0
rm -rf "$base".*
mkdir -p "$new/tmp" && chmod 1777 "$new/tmp"
TMPDIR=$new/tmp mmdebstrap "$@" "$new/root" && mv "$new/root" "$base" && rm -rf "$new"`;

/** Builds the base image, and the layer with these packages, unless they exist; takes some 20 s, once. */
export async function buildBase(
  say: (line: string) => void,
  release: Release,
  packages: readonly string[] = [],
): Promise<void> {
  const base = baseDirectory(release);
  mkdirSync(rigHome, { recursive: true, mode: 0o755 });

  if (!existsSync(base)) {
    say(`building the machines' base image of Debian ${release}, once (about 20 s)`);
    await build(base, (unfinished) => [
      "bash",
      "-c",
      BUILD,
      "build",
      base,
      unfinished,
      ...argumentsFor(release),
    ]);
  }

  const layer = `${rigHome}/${layerName(base, packages)}`;
  if (packages.length === 0 || existsSync(layer)) return;

  say(`adding ${packages.join(", ")} to it, once (about 10 s)`);
  await build(layer, (unfinished) => buildLayer(base, layer, unfinished, packages));
}

/** Downloads these packages and their dependencies, once. Returns the directory, which is an apt repository with NAME.deb files. */
export async function buildRepository(release: Release, packages: readonly string[]): Promise<string> {
  await buildBase(() => {}, release);
  const base = baseDirectory(release);
  const repository = `${rigHome}/${layerName(base, packages).replace("layer", "packages")}`;
  const script = fileURLToPath(new URL("./download-packages.sh", import.meta.url));

  if (!existsSync(repository)) {
    await build(repository, (unfinished) => ["bash", script, base, repository, unfinished, ...packages]);
  }

  return repository;
}

/** Builds a root file system with only these packages, once, from which a container image can be made. Returns its directory. */
export async function buildContainerRoot(
  say: (line: string) => void,
  packages: readonly string[],
): Promise<string> {
  const options = [
    "--variant=essential",
    `--include=${packages.join(",")}`,
    ...["doc", "locale", "man"].map((name) => `--dpkgopt=path-exclude=/usr/share/${name}/*`),
    '--customize-hook=rm -rf "$1"/var/lib/mysql/*',
    "trixie",
  ];

  const root = `${rigHome}/${layerName("container", options).replace("layer", "container")}`;
  if (existsSync(root)) return root;

  say(`building a container's root from Debian's ${packages.join(", ")}, once (about 1 min)`);
  await build(root, (unfinished) => ["bash", "-c", BUILD, "build", root, unfinished, ...options]);
  return root;
}

export const testingUmlRoot = `${rigHome}/uml-testing`;

/** Unpacks user-mode-linux from Debian's testing release, once. */
export async function buildTestingUml(): Promise<void> {
  if (existsSync(testingUmlRoot)) return;
  const script = fileURLToPath(new URL("./unpack-uml.sh", import.meta.url));
  await build(testingUmlRoot, (unfinished) => ["bash", script, testingUmlRoot, unfinished]);
}

/** Builds one of them, alone on this host; it ends with this process and then leaves nothing. */
async function build(image: string, argv: (unfinished: string) => readonly string[]): Promise<void> {
  const unfinished = `${image}.${process.pid}`;
  const builder = spawn("flock", [`${rigHome}/base.lock`, "unshare", "--mount", ...argv(unfinished)], {
    detached: true,
    stdio: ["ignore", "ignore", "pipe"],
  });

  const stop = () => {
    if (builder.pid === undefined) return;
    signal(-builder.pid, "SIGKILL");
    rmSync(unfinished, { recursive: true, force: true, maxRetries: 20 });
  };

  process.once("exit", stop);
  let errors = "";
  builder.stderr.on("data", (chunk) => (errors = (errors + chunk).slice(-4_000)));

  const status = await new Promise((resolve, reject) => {
    builder.on("error", reject);
    builder.on("close", resolve);
  });

  process.off("exit", stop);
  if (status !== 0) throw new Error(`the machines' base image could not be built:\n${errors.trimEnd()}`);
}
