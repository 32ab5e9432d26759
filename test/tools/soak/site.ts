import { readFileSync } from "node:fs";
import { formatLease } from "../../../src/bootstrap/lease.ts";
import { standardLease } from "../../../src/core/lease/tolerance.ts";
import { postgresqlPackages, postgresqlPrograms } from "../../e2e/fixtures/postgresql.ts";
import { detachLeftDevices } from "../../e2e/fixtures/volume-image.ts";
import { type Release, releasesAsked } from "../rig/image.ts";
import { installPackages } from "../rig/install.ts";
import { MESH_SUBNET, meshAddressOf } from "../rig/operator.ts";
import { hostPodman, openPodmanRig, useOwnPodmanStorage } from "../rig/podman.ts";
import { type Machine, openRig, type Rig, type RigOptions } from "../rig/rig.ts";
import { type Alerts, receiveAlerts } from "./alerts.ts";
import { startWriting } from "./clients.ts";
import { engines } from "./engines.ts";
import type { Neighbour } from "./neighbours.ts";
import { createOperator, type Operator } from "./operator.ts";
import type { Rule } from "./rules.ts";
import { MAX_LOSS_S, POOL_SETTING, type Setup, SMALL_POOL_SETTING, type Storage } from "./setup.ts";
import type { Traffic } from "./traffic.ts";

/** The machines of a walk, and the operator's knowledge of them. */
export interface Site {
  readonly rig: Rig;
  /** The Debian release of the first machine. */
  readonly release: Release;
  readonly setup: Setup;
  readonly operator: Operator;
  readonly alerts: Alerts;
  /** The machines that have the database's storage. */
  readonly hosts: readonly Machine[];
  /** The database's executable. */
  readonly program: string;
  readonly database: ReturnType<typeof startWriting>;
  /** How long a command or a recovery may take. */
  readonly patienceS: number;
  /** How long a machine keeps serving after it is cut off. */
  readonly leaseS: number;
  readonly report: (rule: Rule, message: string, count?: number) => void;
  /** With `hasShop`, once the sites are deployed. */
  traffic?: Traffic;
  readonly neighbours: Neighbour[];
  replicas: number;
  /** Whether the data are in the pool by now. */
  isPooled: boolean;
  /** How many snapshots the judge has opened. */
  checkedSnapshots: number;
  /** The machine that is unfit for the database, and the arguments of defect.sh that made it so. */
  defect: { readonly machine: Machine; readonly args: readonly string[] } | undefined;
  /** Copies of disks, by the serial number of the step that reverts to them. */
  readonly diskSnapshots: Map<number, { readonly machine: Machine; readonly takenMs: number }>;
  /** The time up to which writes have been judged. */
  judgedMs: number;
}

export interface SiteOptions {
  readonly installed: string;
  readonly ttlS: number | undefined;
  /** The major version, which selects the Debian release. */
  readonly postgresql: keyof typeof postgresqlReleases | undefined;
  readonly say: (line: string) => void;
  readonly note: (line: string) => void;
  readonly report: Site["report"];
}

export const postgresqlReleases = { 15: "bookworm", 17: "trixie" } as const;

const hardware: Partial<Record<Storage, Partial<RigOptions>>> = {
  gluster: {
    packages: ["glusterfs-server"],
    binds: [{ from: "/dev/fuse", to: "/dev/fuse", isReadOnly: false }],
  },
  drbd: {
    machines: 5,
    kernels: ["host", "host", "host", "own", "own"],
    packages: ["drbd-utils"],
  },
};

const PATIENCE_S = 45;

/** Gluster and machines with kernels of their own are several times slower. */
const SLOW_PATIENCE_S = 180;
const OWN_KERNEL_TTL_S = 30;

export const volumeImage = ({ storage }: Rig) => `${storage.directory}/volumes/db.img`;

function install(host: Machine, name: string, source: string) {
  const text = readFileSync(new URL(source, import.meta.url), "utf8");
  return host.exec(
    "sh",
    "-c",
    'printf %s "$1" >"$0" && chmod +x "$0" && sync "$0"',
    `/usr/bin/${name}`,
    text,
  );
}

async function installSqlite(host: Machine) {
  await host.exec("useradd", "--system", engines.sqlite.user);
  await install(host, engines.sqlite.process, "sqlite/service.py");

  // The judge has a copy of its own, because a defect hides the service's program.
  await install(host, "soak-check", "sqlite/service.py");
  await install(host, "soak-check-snapshot", "sqlite/check-snapshot.sh");
}

export async function installPrograms(hosts: readonly Machine[], setup: Setup): Promise<void> {
  for (const host of hosts) {
    await install(host, "soak-defect", "defect.sh");
    if (setup.engine === "sqlite") await installSqlite(host);
  }
}

/** Boots the machines, and writes their cluster file. */
export async function openSite(setup: Setup, options: SiteOptions): Promise<Site> {
  const { say, note, report } = options;
  const { packages = [], ...special } = hardware[setup.storage] ?? {};
  const hasOwnKernels = special.kernels !== undefined;
  if (setup.isCompose) await installPackages(say, [hostPodman]);

  const release = setup.isCompose ? "trixie" : options.postgresql && postgresqlReleases[options.postgresql];
  const releases = release ? [release] : releasesAsked();
  const rig = await (setup.isCompose ? openPodmanRig : openRig)({
    name: process.env["FLOTILLA_RIG"] ?? `soak-${process.pid}`,
    releases,
    machines: 3,
    packages: [
      ...(setup.engine === "sqlite" ? ["python3"] : postgresqlPackages),
      "btrfs-progs",
      "caddy",
      ...packages,
    ],
    say,
    ...(setup.hasMesh && { profile: ["mesh"] }),
    ...special,
  });

  const hosts = rig.machines.filter(({ kernel }) => !hasOwnKernels || kernel === "own");
  await installPrograms(hosts, setup);
  if (setup.isCompose) useOwnPodmanStorage(rig);

  const operator = createOperator(rig, options.installed, note);
  const ttlS = Math.max(options.ttlS ?? standardLease.ttlMs / 1000, hasOwnKernels ? OWN_KERNEL_TTL_S : 0);
  const alerts = await receiveAlerts(rig.hostAddress, note);
  operator.write("cluster.toml", ...clusterFile(rig, setup, ttlS), "[webhook]", `url = "${alerts.url}"`);

  const directory = setup.engine === "postgresql" ? await postgresqlPrograms(hosts[0]!) : "/usr/bin";
  const program = `${directory}/${setup.isCompose ? "podman" : engines[setup.engine].process}`;
  const version =
    setup.engine === "postgresql" ? `, ${(await hosts[0]!.exec(program, "--version")).trim()}` : "";
  say(`FLOTILLA_RIG=${rig.name}, Debian ${releases.join(" and ")}${version}`);

  return {
    rig,
    release: releases[0]!,
    setup,
    operator,
    alerts,
    hosts,
    program,
    database: startWriting(rig, hosts, setup),
    patienceS: (setup.storage in hardware ? SLOW_PATIENCE_S : PATIENCE_S) + ttlS,
    leaseS: ttlS + standardLease.graceMs / 1000,
    report,
    neighbours: [],
    replicas: 3,
    isPooled: setup.hasPool === true,
    checkedSnapshots: 0,
    defect: undefined,
    diskSnapshots: new Map(),
    judgedMs: Date.now(),
  };
}

export async function closeSite({ rig, database, traffic, alerts }: Site) {
  alerts.close();
  traffic?.stop();
  await database.stop();
  detachLeftDevices(volumeImage(rig));
  await rig.down();
}

const clusterFile = (
  { machines, keyFile }: Rig,
  { data, hasPool, hasNeighbours, hasMesh }: Setup,
  ttlS: number,
) => [
  'name = "soak"',
  'pool_interval = "10s"',
  `max_data_loss = "${data === "copied" ? `${MAX_LOSS_S}s` : "1h"}"`,
  'transfer_rate = "1000Mbit"',
  ...(hasPool ? [hasNeighbours ? SMALL_POOL_SETTING : POOL_SETTING] : []),
  ...(hasMesh ? [`mesh = "${MESH_SUBNET}"`] : []),
  `ssh.identity = "${keyFile}"`,
  formatLease({ ...standardLease, ttlMs: ttlS * 1000 }).trimEnd(),
  ...machines.flatMap(({ name, address, kernel }) => [
    "[[machine]]",
    `name = "${name}"`,
    `address = "${hasMesh ? meshAddressOf(name) : address}"`,
    ...(hasMesh ? [`public_address = "${address}"`] : []),
    `member = ${kernel === "host"}`,
    `metadata.kernel = "${kernel}"`,
  ]),
];
