import { loadavg } from "node:os";
import { systemClock } from "../../../src/util/clock.ts";
import type { Machine } from "../rig/rig.ts";
import { createRandom } from "../sim/clock.ts";
import { boots } from "./boots.ts";
import { converge } from "./converge.ts";
import { type Choice, createChoice, type Fault, type Role } from "./fault.ts";
import { blindDetectors, judgeData, markNow, twoWriters, type Verdict } from "./judge.ts";
import { LOCAL, moveBack } from "./local.ts";
import { interrupted, processesOf } from "./processes.ts";
import { silenceOf } from "./recording.ts";
import { repair } from "./repair.ts";
import { HOLD, REDIS, type Site } from "./site.ts";

export interface Round {
  readonly seed: number;
  readonly fault: string;
  /** The machine that was hit and what it was: `m2 (redis, leader)`. */
  readonly victim: string;
  /** From the last write that the old redis acknowledged to the first of the new one; undefined when it stayed, or waited for the fault to end. */
  readonly takeoverS: number | undefined;
  /** Where redis went: `m1 -> m2`; undefined when it stayed. */
  readonly moved: string | undefined;
  /** The longest time without an acknowledged write, whatever the reason. */
  readonly silentS: number;
  /** How long the fault was there, with its repair. */
  readonly lastedS: number;
  /** From the end of the fault until everything was as it should be. */
  readonly convergedS: number;
  /** Boots that nobody asked for: a guard had to. */
  readonly reboots: number;
  /** What else the host did: its load average when the round ended. */
  readonly load: number;
  readonly verdict: Verdict;
  /** Why the round failed, apart from the verdict. */
  readonly failure: string | undefined;
}

const CONVERGE_MS_MAX = 90_000;

interface Roles {
  readonly redis: Machine;
  readonly local: Machine;
  readonly hold: Machine;
  readonly leader: Machine;
}

/** Who is what, once all is well; on a busy host a machine may be lost again a moment later, and then it is asked again. */
async function rolesOf(site: Site): Promise<Roles> {
  for (let tries = 1; ; tries++) {
    const unfinished = await converge(site, CONVERGE_MS_MAX);
    if (unfinished !== undefined) throw new Error(`not whole before the round: ${unfinished}`);

    try {
      const [redis, local, hold] = [await site.home(REDIS), await site.home(LOCAL), await site.home(HOLD)];
      return { redis, local, hold, leader: await site.leader() };
    } catch (error) {
      if (tries === 5) throw error;
    }
  }
}

interface Strike {
  readonly fault: Fault;
  readonly victim: Machine;
}

/** One fault, or two at once on two machines. */
function chooseStrikes(
  site: Site,
  roles: Roles,
  faults: readonly Fault[],
  choice: Choice,
): readonly Strike[] {
  const fault = choice.among(faults);
  const first = { fault, victim: chooseVictim(site, roles, choice.among(fault.victims), choice) };
  if (!site.isPaired) return [first];

  const victims = site.rig.machines.filter((machine) => machine !== first.victim);
  return [first, { fault: choice.among(faults), victim: choice.among(victims) }];
}

/** Seeds of rounds that follow each other are odd and even by turns; and a round can be played again by its own. */
const movesBack = (seed: number): boolean => seed % 2 === 1;

/** Faults on a site where all is well, their repair, and the judgement. */
export async function runRound(site: Site, seed: number, faults: readonly Fault[]): Promise<Round> {
  const choice = createChoice(createRandom(seed));
  const failures: string[] = [];

  const fail = (what: string) => (error: unknown) => {
    failures.push(`${what}: ${error instanceof Error ? error.message : error}`);
  };

  let roles = await rolesOf(site);
  const mark = markNow(site);

  if (movesBack(seed)) {
    await moveBack(site).catch(fail("not moved back"));
    roles = await rolesOf(site);
  }

  const strikes = chooseStrikes(site, roles, faults, choice);
  const isHarmless = strikes.every(({ fault }) => fault.isHarmless);
  const before = isHarmless ? await processesOf(site) : undefined;
  const [firstAck, bootsBefore] = [site.recording.acks.length, boots(site.rig)];
  let askedBoots = 0;
  const onBoot = () => void askedBoots++;

  const startedAt = systemClock.now();
  if (site.desk) {
    site.desk.mood = choice.among(["works", "works", "works", "fails", "lies", "hangs"]);
    site.desk.asked.length = 0;
  }

  await Promise.all(
    strikes.map(({ fault, victim }) => {
      const others = site.rig.machines.filter((machine) => machine !== victim);
      const isHolder = [roles.redis, roles.local, roles.hold].includes(victim);
      return fault.strike({ site, victim, others, isHolder, choice, onBoot }).catch((error) => {
        // A device may have switched it off in the middle.
        if (!site.desk?.asked.includes(`off ${victim.name}`)) fail("the fault could not be done")(error);
      });
    }),
  );

  await repair(site, onBoot).catch(fail("not repaired"));
  const healedAt = systemClock.now();
  const unfinished = await converge(site, CONVERGE_MS_MAX, onBoot);
  const convergedAt = systemClock.now();

  if (unfinished !== undefined) fail(`not converged after ${CONVERGE_MS_MAX / 1000} s`)(unfinished);
  const isWhole = unfinished === undefined;
  const lost = before && isWhole ? interrupted(before, await processesOf(site)) : [];
  if (lost.length > 0) failures.push(`lost their processes: ${lost.join(", ")}`);

  const data = isWhole ? await judgeData(site, mark).catch(fail("data could not be judged")) : undefined;
  for (const detector of blindDetectors(site, mark)) failures.push(`${detector} missed a writer`);

  const after = isWhole ? await site.home(REDIS) : roles.redis;
  const { takeoverS, longestS } = silenceOf(site.recording.acks, firstAck);
  return {
    seed,
    fault: strikes.map(({ fault }) => fault.name).join(" + "),
    victim: [
      ...strikes.map(({ victim }) => describe(victim, roles)),
      ...(site.desk ? [`a device that ${site.desk.mood}`] : []),
    ].join(" + "),
    takeoverS: strikes.every((strike) => isTimed(strike, roles)) ? takeoverS : undefined,
    moved: after === roles.redis ? undefined : `${roles.redis.name} -> ${after.name}`,
    silentS: longestS,
    lastedS: (healedAt - startedAt) / 1000,
    convergedS: (convergedAt - healedAt) / 1000,
    reboots: boots(site.rig) - bootsBefore - askedBoots,
    load: loadavg()[0] ?? 0,
    verdict: {
      lostAcks: [],
      staleStarts: [],
      diskFault: undefined,
      ...data,
      twoWriters: twoWriters(site, mark),
    },
    failure: failures.length > 0 ? failures.join("; ") : undefined,
  };
}

const isTimed = ({ fault, victim }: Strike, { redis }: Roles) => fault.isTimed && victim === redis;

function chooseVictim({ rig }: Site, roles: Roles, role: Role, choice: Choice): Machine {
  const free = rig.machines.filter((machine) => machine !== roles.redis && machine !== roles.hold);
  switch (role) {
    case "any":
      return choice.among(rig.machines);
    case "free":
      return choice.among(free);
    case "redis":
    case "local":
    case "hold":
    case "leader":
      return roles[role];
  }
}

function describe(victim: Machine, roles: Roles): string {
  const held = Object.entries(roles).flatMap(([role, machine]) => (machine === victim ? [role] : []));
  return held.length === 0 ? victim.name : `${victim.name} (${held.join(", ")})`;
}

export const isBroken = ({ verdict, failure }: Round): boolean =>
  failure !== undefined ||
  verdict.twoWriters.length > 0 ||
  verdict.lostAcks.length > 0 ||
  verdict.staleStarts.length > 0 ||
  verdict.diskFault !== undefined;
