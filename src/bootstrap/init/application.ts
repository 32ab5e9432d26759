import { randomBytes } from "node:crypto";
import { epelHint } from "../restic.ts";
import type { MachineProblem } from "../verdict.ts";
import type { Description } from "./description.ts";
import { privateNetworks } from "./draft.ts";
import type { NewFile } from "./files.ts";

/** The first application of a cluster. */
export interface Application {
  /** The argument of `flotillactl apply`. */
  readonly directory: string;
  readonly files: readonly NewFile[];
  /** Its packages, by package manager. */
  readonly packages: Readonly<Record<string, readonly string[]>>;
  /** What else would keep it from running on a machine. */
  problemsOn(machine: Description): MachineProblem[];
}

const exampleUnit = `# Redis with a password, and with data that survive the loss of its machine.
# Run \`flotillactl apply\` on this directory after every change.
[Unit]
Description=Redis with a standby

[Service]
Type=notify
DynamicUser=yes
StateDirectory=store
EnvironmentFile=%t/flotilla-files/%n/store.env
# Redis reads the password from its standard input, because every user can see a command line.
ExecStart=/bin/bash -c 'exec redis-server - --dir /var/lib/store --appendonly yes --supervised systemd <<<"requirepass $$REDISCLI_AUTH"'
Restart=always
# Only clients in private networks may connect.
IPAddressDeny=any
IPAddressAllow=localhost ${privateNetworks.join(" ")}

[X-Flotilla]
# The cluster brings this file to the service's machine.
Secret=store.env
# It copies this directory to a second machine. A failover loses the writes since the last copy.
Data=/var/lib/store
DataStandby=yes
DataInterval=30s
# To lose no synced write, replace the two lines above with this one, and add the packages that cluster.toml names for it.
# Redis syncs every write with --appendfsync always.
# DataStandby=sync
# Fail over at once. Without this line, the service first waits 30 s for its machine, and keeps running through short network failures.
FailoverDelay=0
`;

/** A stateful service that needs only packages of the distribution. Each call generates another password. */
export const exampleApplication = (): Application => ({
  directory: "app",
  files: [
    // First, so that the password is never on the disk without it.
    { path: "app/.gitignore", text: "# Passwords stay out of git.\n*.env\n" },
    { path: "app/store.env", text: `REDISCLI_AUTH=${randomBytes(24).toString("hex")}\n`, isSecret: true },
    { path: "app/store.service", text: exampleUnit },
  ],
  packages: { "apt-get": ["redis-server", "restic"], dnf: ["redis", "restic"] },
  problemsOn: () => [],
});

const containerPackages = ["podman", "aardvark-dns", "nftables", "catatonit", "restic"];

/** The Compose project in the current directory. */
export const composeApplication: Application = {
  directory: ".",
  files: [],
  packages: { "apt-get": containerPackages, dnf: containerPackages },
  problemsOn: (machine) => [
    ...(hasOldPodman(machine) ? [oldPodman(machine)] : []),
    ...(machine.runsDocker ? [docker] : []),
  ],
};

/** A new machine may have no package lists yet, so its release counts then. */
function hasOldPodman({ podman, system }: Description): boolean {
  if (podman === undefined) return /^(debian 1[0-2]|ubuntu 2[0-4]\.\d+)$/.test(system);
  const [major = 0, minor = 0] = podman.split(".").map(Number);
  return major < 5 || (major === 5 && minor < 4);
}

const oldPodman = ({ podman, system }: Description): MachineProblem => ({
  message: `a Compose project needs Podman 5.4 or later, but ${system} has ${podman ?? "an earlier version"}`,
  hint: "upgrade the machine before you apply the project; Debian 13 includes Podman 5.4",
});

const docker: MachineProblem = {
  message: "Docker is running, and its firewall rules would cut Podman's containers off",
  hint: "docs/guides/compose.md shows how to take over a project's data from Docker, and how to disable Docker",
};

export const packagesOn = (
  { packages }: Application,
  { packageManager = "" }: Description,
): readonly string[] => packages[packageManager] ?? [];

/** What the operator must do on a machine before the application can run there. */
export function warningsOn(application: Application, machine: Description): MachineProblem[] {
  const manual: MachineProblem = {
    message: "bootstrap cannot install packages, because the machine has neither apt-get nor dnf",
    hint: `install the equivalents of Debian's ${application.packages["apt-get"]?.join(", ")}`,
  };
  const epel: MachineProblem = { message: `${machine.system} does not include restic`, hint: epelHint };
  return [
    ...(machine.packageManager === undefined ? [manual] : []),
    ...(/^(rhel|centos|rocky|almalinux|ol) /.test(machine.system) ? [epel] : []),
    ...application.problemsOn(machine),
  ];
}
