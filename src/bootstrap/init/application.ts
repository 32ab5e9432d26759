// `flotillactl init` gives a new cluster something to run: the Compose project in the current directory, or else an
// example. This file describes that application: its files, and the packages that it needs on each distribution.

import { randomBytes } from "node:crypto";
import { privateNetworks } from "../../util/networks.ts";
import { judgePodman } from "../podman.ts";
import { epelHint } from "../restic.ts";
import type { MachineProblem } from "../verdict.ts";
import type { Description } from "./description.ts";
import type { NewFile } from "./files.ts";

/** The first application of a cluster. */
export interface Application {
  /** Each is an argument of `flotillactl apply`. */
  readonly directories: readonly string[];
  readonly files: readonly NewFile[];
  /** Its packages, by package manager. */
  readonly packages: Readonly<Record<string, readonly string[]>>;
  /** What else would keep it from running on a machine. */
  problemsOn(machine: Description): MachineProblem[];
}

const snapshotOptions = `# It copies this directory to a second machine. A failover loses the writes since the last copy, so it is automatic
# only within max_data_loss of cluster.toml.
Data=/var/lib/store
DataStandby=yes
# To lose no synced write, replace the line above with this one, and add the packages that cluster.toml names for it.
# Redis syncs every write with --appendfsync always.
# DataStandby=sync
# Before a failover, the service waits about 40 s for its machine, and keeps running through network failures of almost 30 s.
# FailoverDelay= changes that.
`;

const syncOptions = `# It mirrors this directory on a second machine. A failover loses no synced write.
Data=/var/lib/store
DataStandby=sync
`;

const exampleUnit = (
  isSync: boolean,
): string => `# Redis with a password, and with data that survive the loss of its machine.
# Run \`flotillactl apply\` on this directory after every change.
[Unit]
Description=Redis with a standby

[Service]
Type=notify
DynamicUser=yes
StateDirectory=store
EnvironmentFile=%t/flotilla-files/%n/store.env
# Redis reads the password from its standard input, because every user can see a command line.
ExecStart=/bin/bash -c 'exec redis-server - --dir /var/lib/store --appendonly yes ${isSync ? "--appendfsync always " : ""}--supervised systemd <<<"requirepass $$REDISCLI_AUTH"'
Restart=always
# Only clients in private networks may connect.
IPAddressDeny=any
IPAddressAllow=localhost ${privateNetworks.join(" ")}

[X-Flotilla]
# The cluster brings this file to the service's machine.
Secret=store.env
${isSync ? syncOptions : snapshotOptions}`;

/** A stateful service that needs only packages of the distribution. Each call generates another password. */
export const exampleApplication = (isSync = false): Application => ({
  directories: ["app"],
  files: [
    // First, so that the password is never on the disk without it.
    { path: "app/.gitignore", text: "# Passwords stay out of git.\n*.env\n" },
    { path: "app/store.env", text: `REDISCLI_AUTH=${randomBytes(24).toString("hex")}\n`, isSecret: true },
    { path: "app/store.service", text: exampleUnit(isSync) },
  ],
  packages: { "apt-get": ["redis-server", "restic"], dnf: ["redis", "restic"] },
  problemsOn: () => [],
});

const containerPackages = ["podman", "aardvark-dns", "nftables", "restic"];

/** The Compose project in the current directory. */
export const composeApplication: Application = {
  directories: ["."],
  files: [],
  // Release 9 of Alma and Rocky has catatonit only in a repository that is disabled.
  packages: { "apt-get": [...containerPackages, "catatonit"], dnf: containerPackages },
  problemsOn: (machine) => [
    ...[judgePodman(podmanOn(machine) ?? "", machine.system) ?? []].flat(),
    ...(machine.runsDocker ? [docker] : []),
  ],
};

const packagedPodman: Readonly<Record<string, string>> = {
  "debian 12": "4.3",
  "ubuntu 22.04": "3.4",
  "ubuntu 24.04": "4.9",
};

/** A new machine may have no package lists yet, so its release counts then. */
const podmanOn = ({ podman, system }: Description): string | undefined => podman ?? packagedPodman[system];

const docker: MachineProblem = {
  message: "Docker is running, and its containers may hold the project's ports or data",
  hint: "docs/guides/compose.md shows how to take over a project's data from Docker, and how to disable Docker",
};

export const extend = (
  application: Application,
  files: Application["files"],
  packages: Application["packages"],
): Application => ({
  ...application,
  files: [...application.files, ...files],
  packages: Object.fromEntries(
    Object.entries(application.packages).map(([manager, names]) => [
      manager,
      [...new Set([...names, ...(packages[manager] ?? [])])],
    ]),
  ),
});

/** The major release of Red Hat Enterprise Linux or of a rebuild, and otherwise 0. */
const enterpriseRelease = ({ system }: Description): number =>
  Number(/^(?:rhel|centos|rocky|almalinux|ol) (\d+)/.exec(system)?.[1] ?? 0);

const hasOnlyValkey = (machine: Description): boolean => enterpriseRelease(machine) >= 10;

export function filesFor({ files }: Application, machines: readonly Description[]): readonly NewFile[] {
  if (!machines.some(hasOnlyValkey)) return files;
  const either = "exec $$(command -v redis-server || echo valkey-server)";
  return files.map((file) => ({ ...file, text: file.text.replace("exec redis-server", () => either) }));
}

export function packagesOn({ packages }: Application, machine: Description): readonly string[] {
  const listed = (packages[machine.packageManager ?? ""] ?? []).map((name) =>
    name === "redis" && hasOnlyValkey(machine) ? "valkey" : name,
  );

  // The package of Podman 4 does not depend on these, but its networks need them.
  return listed.includes("podman") && podmanOn(machine)?.startsWith("4.")
    ? [...listed, "netavark", "iptables"]
    : listed;
}

/** What the operator must do on a machine before the application can run there. */
export function warningsOn(application: Application, machine: Description): MachineProblem[] {
  const manual: MachineProblem = {
    message: "bootstrap cannot install packages, because the machine has neither apt-get nor dnf",
    hint: `install the equivalents of Debian's ${application.packages["apt-get"]?.join(", ")}`,
  };

  const epel: MachineProblem = { message: `${machine.system} does not include restic`, hint: epelHint };
  return [
    ...(machine.packageManager === undefined ? [manual] : []),
    ...(enterpriseRelease(machine) > 0 ? [epel] : []),
    ...application.problemsOn(machine),
  ];
}
