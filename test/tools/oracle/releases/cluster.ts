// A cluster of one release on three new machines, and the steps that concern a whole machine. m1 is the only member, which
// costs the least processor time and rules out an unplanned election.
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { type Client, createClient } from "../../../../src/api/client/client.ts";
import { LOCAL_SOCKET } from "../../../../src/api/client/endpoint.ts";
import { systemClock } from "../../../../src/util/clock.ts";
import { clusterFile } from "../../rig/cluster.ts";
import { initPid } from "../../rig/power.ts";
import { waitUntil } from "../../rig/process.ts";
import { openRig, type Rig } from "../../rig/rig.ts";
import { start } from "../../rig/run-client.ts";
import { type Flotillactl, loadFlotillactl } from "../client.ts";
import { probeBind } from "../copy.ts";

export interface Cluster {
  readonly rig: Rig;
  readonly client: Client;
  /** The API socket of m1. */
  readonly socket: string;
  /** The client of the release that runs now. */
  flotillactl: Flotillactl;
}

const LIMIT_MS = 240_000;

/** A busy host must not cause a failover. */
const SETTINGS = "[lease]\nttl_ms = 60000\n";

/** `release` is the directory of a build. */
async function bootstrap({ directory }: Rig, release: string): Promise<void> {
  const { exitCode, stderr } = await start(
    join(release, "bin/flotillactl"),
    ["bootstrap", `${directory}/cluster.toml`, "--yes"],
    { XDG_CONFIG_HOME: directory },
    LIMIT_MS,
  );
  if (exitCode !== 0) {
    throw new Error(`bootstrap failed:\n${stderr}`);
  }
}

/** The workers begin drained. */
export async function openCluster(release: string): Promise<Cluster> {
  const rig = await openRig({ name: `oracle-${process.pid}`, machines: 3, profile: [], binds: [probeBind] });
  const socket = `/proc/${initPid(rig.machines[0]!.directory)}/root${LOCAL_SOCKET}`;

  writeFileSync(
    `${rig.directory}/cluster.toml`,
    clusterFile(rig, {}, SETTINGS).replace(/(?<=member = true.*)member = true/gs, "member = false"),
  );

  const [flotillactl] = await Promise.all([
    loadFlotillactl(rig.directory, socket, release),
    bootstrap(rig, release),
  ]);

  const client = createClient({ endpoint: { kind: "unix", path: socket }, clock: systemClock });
  const cluster = { rig, client, socket, flotillactl };

  await setWorkers(cluster, "drain");
  return cluster;
}

/** Replaces the release of the machines and of the client. */
export async function upgrade(cluster: Cluster, release: string): Promise<void> {
  const { rig, socket } = cluster;

  [cluster.flotillactl] = await Promise.all([
    loadFlotillactl(rig.directory, socket, release),
    bootstrap(rig, release),
  ]);
}

export async function setWorkers({ rig, flotillactl }: Cluster, verb: "drain" | "undrain"): Promise<void> {
  for (const { name } of rig.machines.slice(1)) {
    const { isSuccess, output } = await flotillactl("machine", verb, name);
    if (!isSuccess) {
      throw new Error(`flotillactl machine ${verb} ${name} failed:\n${output}`);
    }
  }
}

const awaitStatus = ({ client }: Cluster, name: string, ...statuses: string[]): Promise<void> =>
  waitUntil(LIMIT_MS, `${name} is ${statuses.join(" or ")}`, async () => {
    const { machines } = await client.machines();
    return machines.some((machine) => machine.name === name && statuses.includes(machine.status));
  });

/** The machine returns once its units have left. `confirm-dead` saves the wait for its lease. */
export async function cutPower(cluster: Cluster, name: string): ReturnType<Flotillactl> {
  const machine = cluster.rig.machines.find((each) => each.name === name)!;
  await machine.kill();
  await awaitStatus(cluster, name, "suspect", "lost");

  const result = await cluster.flotillactl("machine", "confirm-dead", name, "--confirm", name);

  await waitUntil(LIMIT_MS, `the units have left ${name}`, async () => {
    const { units } = await cluster.client.units();
    return units.every((unit) => unit.machine?.address !== machine.address);
  });

  await machine.boot();
  await awaitStatus(cluster, name, "ready");
  return result;
}
