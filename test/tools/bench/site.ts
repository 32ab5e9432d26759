import { mkdirSync, writeFileSync } from "node:fs";
import { sleep, systemClock } from "../../../src/util/clock.ts";
import { areAllReady, bootstrapCluster, type Cluster, membersOf } from "../rig/cluster.ts";
import { initPid } from "../rig/power.ts";
import { type Machine, openRig } from "../rig/rig.ts";

const WAIT_MS_MAX = 60_000;
const LOOK_EVERY_MS = 100;

/** Machines, three of them members. Taken down when this process ends, whatever ends it. */
export async function openSite(say: (line: string) => void, machines: number): Promise<Cluster> {
  say(`booting ${machines} machines`);
  const rig = await openRig({ name: process.env.FLOTILLA_RIG ?? "bench", machines, say });
  mkdirSync(`${rig.storage.directory}/data`, { recursive: true });

  const cluster = await bootstrapCluster(rig);
  await allReady(cluster);
  return cluster;
}

export async function until(what: string, isSo: () => boolean | Promise<boolean>): Promise<void> {
  const limitAt = systemClock.now() + WAIT_MS_MAX;
  while (!(await isSo())) {
    if (systemClock.now() > limitAt) throw new Error(`gave up waiting until ${what}`);
    await sleep(systemClock, LOOK_EVERY_MS);
  }
}

/** Waits until the leader reaches every machine, and every member knows its leader. */
export async function allReady(cluster: Cluster): Promise<void> {
  await until("every machine is ready", () => areAllReady(cluster));
  for (const machine of membersOf(cluster.rig)) {
    await until(`${machine.name}'s member has a leader`, async () => {
      const answer = await cluster
        .client(machine)
        .call("GET /v1/version")
        .catch(() => undefined);
      return answer?.leader !== undefined;
    });
  }
}

/** The member's unix socket, as the host sees it. */
export const apiSocketOf = ({ directory }: Machine): string =>
  `/proc/${initPid(directory)}/root/run/flotillad/api.sock`;

/** Writes a unit file that can be given to flotillactl. */
export function writeUnit({ rig }: Cluster, name: string, text: string): string {
  const file = `${rig.directory}/${name}`;
  writeFileSync(file, text);
  return file;
}

/** Destroys units and waits until nothing of them is left. */
export async function destroy(cluster: Cluster, names: readonly string[]): Promise<void> {
  await cluster.expect("destroy", ...names);
  const gone = new Set(names);
  await until(`${names[0]} is gone`, async () => {
    const { units } = await cluster.client().units();
    return !units.some(({ name }) => gone.has(name));
  });
}
