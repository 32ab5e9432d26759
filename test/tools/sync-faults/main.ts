import { randomInt } from "node:crypto";
import { standardLease } from "../../../src/core/lease/tolerance.ts";
import {
  describeSyncCluster,
  openSyncCluster,
  SYNC_LIMIT_MS,
  type SyncCluster,
  untilMirrored,
} from "../../e2e/fixtures/sync-cluster.ts";
import {
  acknowledgements,
  audit,
  longestPauseMs,
  untilWriting,
  writerUnit,
} from "../../e2e/fixtures/sync-writer.ts";
import { createChoice } from "../chaos/fault.ts";
import { parseCommandLine } from "../command-line.ts";
import { requireMachines } from "../rig/available.ts";
import { areAllReady } from "../rig/cluster.ts";
import type { Machine } from "../rig/rig.ts";
import { createRandom } from "../sim/clock.ts";
import { until } from "../story/telling.ts";
import { faults } from "./faults.ts";

const USAGE = `usage: just sync-faults [--seed N] [--from N] [--to N] [--minutes N] [FAULT...]
Injects random faults into a synchronous volume. After each, it must regain two copies by itself, with every acknowledged write.
Needs root.
  --seed N          default: random
  --from N, --to N  the first and last step (default: 1 and 50)
  --minutes N       begin no further step after this time
faults: ${Object.keys(faults).join(" ")}`;

const say = (line: string): void => console.log(`${new Date().toISOString().slice(11, 19)} ${line}`);

interface Step {
  readonly number: number;
  readonly fault: string;
  readonly seed: number;
}

/** Every kind occurs once before any repeats. Each step has its own seed, so that a run can begin at any step. */
function planSteps(seed: number, kinds: readonly string[], length: number): Step[] {
  const choice = createChoice(createRandom(seed));
  let left: readonly string[] = [];
  return Array.from({ length }, (_, index) => {
    if (left.length === 0) left = kinds;
    const fault = choice.among(left);
    left = left.filter((kind) => kind !== fault);
    return { number: index + 1, fault, seed: Math.floor(choice.between(0, 2 ** 32)) };
  });
}

/** Takes the machines that have the copies, and returns those that have them afterwards. */
async function play(site: SyncCluster, copies: Machine[], { number, fault, seed }: Step): Promise<Machine[]> {
  const { cluster, workers } = site;
  const primary = await untilWriting(site);
  const repairs: (() => Promise<unknown>)[] = [];
  const beganMs = Date.now();

  say(`step ${number}: ${fault}`);
  await faults[fault]!({
    site,
    primary,
    secondary: copies.find((machine) => machine !== primary)!,
    spare: workers.find((machine) => !copies.includes(machine))!,
    leader: await cluster.leader(),
    choice: createChoice(createRandom(seed)),
    say: (line) => say(`  ${line}`),
    afterwards: (work) => repairs.push(work),
  });

  say("  all machines return");
  for (const machine of cluster.rig.machines) machine.heal();
  await Promise.all(cluster.rig.machines.map((machine) => machine.boot()));
  for (const repair of repairs) await repair();
  await until("every machine is ready", () => areAllReady(cluster), SYNC_LIMIT_MS);

  const regained = await untilMirrored(site);
  const { acknowledged, lost, twoWriters } = await audit(site);
  if (lost[0]) {
    throw new Error(`${lost.length} writes are lost, from ${lost[0].record} of ${lost[0].machine.name}`);
  }

  if (twoWriters[0]) throw new Error(twoWriters[0]);
  say(`  all ${acknowledged} writes are there; longest pause ${longestPauseMs(site, beganMs)} ms`);
  return regained;
}

const { values, positionals } = parseCommandLine(USAGE, {
  allowPositionals: true,
  options: {
    seed: { type: "string" },
    from: { type: "string" },
    to: { type: "string" },
    minutes: { type: "string" },
  },
});

const [seed, from, to] = [
  Number(values.seed ?? randomInt(2 ** 31)),
  Number(values.from ?? 1),
  Number(values.to ?? 50),
];

const limitS = Number(values.minutes ?? Number.POSITIVE_INFINITY) * 60;
const kinds = positionals.length > 0 ? positionals : Object.keys(faults);

if (
  ![seed, from, to].every(Number.isInteger) ||
  !(limitS > 0) ||
  from < 1 ||
  from > to ||
  !kinds.every((kind) => Object.hasOwn(faults, kind))
) {
  console.error(USAGE);
  process.exit(2);
}

await requireMachines("sync-faults");
say(`seed ${seed}`);
const name = process.env["FLOTILLA_RIG"] ?? "sync-faults";
const site = await openSyncCluster({ name, members: 3, ttlMs: standardLease.ttlMs, say });

try {
  await site.cluster.expect("start", writerUnit(site));
  let copies = await untilMirrored(site);
  let played = 0;

  for (const step of planSteps(seed, kinds, to).slice(from - 1)) {
    copies = await play(site, copies, step);
    played++;
    if (process.uptime() > limitS) break;
  }

  console.log(`sync-faults: ok seed=${seed} faults=${played} writes=${acknowledgements(site).length}`);
  process.exit(0);
} catch (error) {
  console.log(`${await describeSyncCluster(site)}\nsync-faults: failed with seed ${seed}: ${error}`);
  process.exit(1);
}
