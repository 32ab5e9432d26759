// What a fault costs the clients.
import { writeFileSync } from "node:fs";
import { loadavg, tmpdir } from "node:os";
import { setTimeout as sleep } from "node:timers/promises";
import { areAllReady } from "../../rig/cluster.ts";
import type { Machine } from "../../rig/rig.ts";
import type { Report } from "../figure.ts";
import type { Fault } from "./faults.ts";
import type { Site } from "./site.ts";
import type { Writer } from "./writer.ts";

interface Cost {
  readonly downtimeS: number;
  readonly restarts: number;
  readonly lost: number;
}

export interface Outcome {
  /** By service, with the victim's unmanaged Redis as "control". */
  readonly costs: Readonly<Record<string, Cost>>;
  /** Without the boot that is a part of the fault. */
  readonly reboots: number;
  /** The load average of the host after the recovery. */
  readonly load: number;
}

const RECOVERY_LIMIT_MS = 180_000;

/** A fence, or a restart that the leader orders, can begin after the fault has ended. */
const QUIET_MS = 3_000;

/** Repeats something that fails until the cluster has recovered. */
export async function retry<T>(attempt: () => Promise<T>): Promise<T> {
  const deadline = Date.now() + RECOVERY_LIMIT_MS;
  for (;;) {
    try {
      return await attempt();
    } catch (error) {
      if (Date.now() > deadline) throw error;
      await sleep(500);
    }
  }
}

export async function untilWriting({ services }: Site): Promise<void> {
  const sinceMs = Date.now();
  await retry(async () => {
    for (const [name, writer] of services) {
      if (!writer.isWritingSince(sinceMs)) throw new Error(`${name} accepts no writes`);
    }
  });
}

export async function untilRecovered(site: Site): Promise<void> {
  await retry(async () => {
    if (!(await areAllReady(site.cluster))) throw new Error("a machine does not become ready");
  });
  await untilWriting(site);
}

/** Waits until every service could fail over, and discards the restarts of the preparation. */
export async function untilProtected(site: Site): Promise<void> {
  // Fewer than three machines are never ready for a failover.
  if (site.cluster.rig.machines.length >= 3) await retry(() => site.flotillactl("ready"));
  await untilRecovered(site);

  for (const [name, writer] of site.services) {
    const { lost } = await retry(writer.audit);
    if (lost > 0) site.say(`WRONG: ${name} lost ${lost} writes without a fault`);
  }
}

async function saveJournals({ cluster: { rig }, say }: Site, beganMs: number): Promise<void> {
  const since = `--since=@${Math.floor(beganMs / 1000) - 10}`;
  const journals = await Promise.all(
    rig.machines.map(({ exec }) => exec("journalctl", since, "-n4000", "-oshort-precise").catch(String)),
  );

  const file = `${tmpdir()}/flotilla-fault-${beganMs}.log`;
  writeFileSync(file, [`The fault began at ${new Date(beganMs).toISOString()}`, ...journals].join("\n"));
  say(`journals: ${file}`);
}

export async function measureFault(site: Site, fault: Fault, victim: Machine): Promise<Outcome> {
  const { machines } = site.cluster.rig;
  const leader = await retry(() => site.cluster.leader());
  const boots = machines.map((machine) => machine.bootId());
  const beganMs = Date.now();

  try {
    await fault.inject(site, victim);
    await untilRecovered(site);
    await sleep(QUIET_MS);
    await untilRecovered(site);
  } catch (error) {
    await saveJournals(site, beganMs);
    throw error;
  }

  const costOf = async (writer: Writer): Promise<Cost> => ({
    ...(await retry(writer.audit)),
    downtimeS: writer.downtimeMs(beganMs + (fault.blackoutS ?? 0) * 1000) / 1000,
  });

  const costs: Record<string, Cost> = {};
  for (const [name, writer] of site.services) costs[name] = await costOf(writer);

  for (const [machine, writer] of site.controls) {
    const cost = await costOf(writer);
    if (machine === victim) costs["control"] = cost;
  }

  const rebooted = machines.filter((machine, index) => machine.bootId() !== boots[index]);

  const isMeantToBoot = (machine: Machine): boolean =>
    fault.boots === "all" || fault.boots === (machine === victim ? "victim" : "others");

  const reboots = rebooted.filter((machine) => !isMeantToBoot(machine)).length;
  const described = Object.entries(costs).map(
    ([name, { downtimeS, restarts, lost }]) =>
      `${name} +${downtimeS.toFixed(1)} s${restarts ? " RESTARTED" : ""}${lost ? ` LOST ${lost}` : ""}`,
  );

  const length = fault.blackoutS ? ` for ${fault.blackoutS} s` : "";
  const load = Math.round(loadavg()[0]);
  const circumstances = `${victim.name}, leader ${leader.name}, load ${load}`;
  site.say(`${fault.kind}${length} (${circumstances}): ${described.join(", ")}, ${reboots} reboots`);

  if (reboots > 0 || (!isMeantToBoot(victim) && Object.values(costs).some(({ restarts }) => restarts > 0))) {
    await saveJournals(site, beganMs);
  }

  return { costs, reboots, load };
}

export const sum = (values: readonly number[]): number => values.reduce((total, value) => total + value, 0);

export function reportOutcomes(report: Report, title: string, outcomes: readonly Outcome[]): void {
  for (const name of Object.keys(outcomes[0].costs)) {
    const values = (key: keyof Cost): number[] => outcomes.map(({ costs }) => costs[name][key]);
    report(`${title}: ${name}, added downtime`, "s", values("downtimeS"));
    report(`${title}: ${name}, restarts`, "", [sum(values("restarts"))]);
    report(`${title}: ${name}, lost writes`, "", [sum(values("lost"))]);
  }

  report(`${title}: reboots`, "", [sum(outcomes.map(({ reboots }) => reboots))], 0);
  report(
    `${title}: load`,
    "",
    outcomes.map(({ load }) => load),
  );
}
