// Plays a batch of lives on one cluster. The services take their own steps side by side, and meet for the shared ones.
import { setTimeout as sleep } from "node:timers/promises";
import pLimit from "p-limit";
import type { UnitView } from "../../../src/api/contract/unit.ts";
import { areAllReady } from "../rig/cluster.ts";
import { waitUntil } from "../rig/process.ts";
import type { Machine } from "../rig/rig.ts";
import {
  type Command,
  emptyLedger,
  judge,
  type Ledger,
  mentions,
  type Observation,
  type Violation,
} from "./judge.ts";
import { type Batch, isOutage, type Life, type OwnStep, type SharedStep, type Step } from "./lives.ts";
import { requireSuccess, type Site } from "./site.ts";
import { createService, installPackages, perform, type Service } from "./steps.ts";
import { startVisitor, type Visitor } from "./visitor.ts";

/** How long a service may take to answer, or the cluster to recover. */
const PATIENCE_MS = 120_000;

/** This long after the lease, a failover that should not happen has begun. */
const OUTAGE_MS = 30_000;

const WHY_INTERVAL_MS = 15_000;
const STEPS_AT_ONCE = 8;

export interface Finding extends Violation {
  readonly life: Life;
  /** The steps so far, with the machines on which the service then answered. */
  readonly history: readonly string[];
}

interface Player extends Service {
  ledger: Ledger;
  readonly history: string[];
}

interface Stage {
  readonly site: Site;
  readonly visitor: Visitor;
  /** A service leaves after a violation, because its later steps would only repeat it. */
  readonly players: Set<Player>;
  report(finding: Finding): void;
}

type Facts = Omit<Observation, "answers" | "serving" | "why">;

/** Waits until the service is up, has a reason to be down, or has had enough time. */
async function observe({ site, visitor }: Stage, player: Player, facts: Facts): Promise<Observation> {
  const deadlineMs = Date.now() + PATIENCE_MS;
  let askAtMs = isOutage(facts.step) ? 0 : deadlineMs;

  for (;;) {
    const round = await visitor.nextRound();
    const answers = [...player.answers];
    const serving = answers.filter((answer) => answer.round === round).map(({ machine }) => machine);

    const isDown = (seen: Observation): boolean =>
      judge(player.life, player.ledger, seen).violations.some(({ rule }) => rule === "down");

    const seen = { ...facts, answers, serving };
    if (!isDown(seen)) return seen;
    if (Date.now() < askAtMs) continue;

    const explained = { ...seen, why: (await site.flotillactl("why", player.deployment.name)).output };
    if (!isDown(explained) || Date.now() >= deadlineMs) return explained;
    askAtMs = Date.now() + WHY_INTERVAL_MS;
  }
}

async function conclude(stage: Stage, player: Player, facts: Facts): Promise<void> {
  const { life, history } = player;
  const observation = await observe(stage, player, facts);
  const { ledger, violations } = judge(life, player.ledger, observation);
  player.ledger = ledger;
  player.answers.splice(0, observation.answers.length);

  const refusal = facts.commands[0]?.isSuccess === false ? " refused" : "";
  history.push(`${facts.step}${facts.struck ? ` ${facts.struck}` : ""}${refusal} [${observation.serving}]`);
  for (const violation of violations) stage.report({ ...violation, life, history: [...history] });

  if (violations.length > 0) {
    stage.players.delete(player);
    for (const name of new Set([facts.name, player.deployment.name])) {
      await stage.site.flotillactl("destroy", name, "--no-block");
    }
  }
}

async function playOwnSteps(stage: Stage, player: Player, steps: readonly OwnStep[]): Promise<void> {
  for (const step of steps) {
    if (!stage.players.has(player)) return;

    const before = { step, name: player.deployment.name, beganMs: Date.now() };
    await conclude(stage, player, { ...before, ...(await perform(stage.site, player, step)) });
  }
}

/** Returns the deployed services' units. */
async function readUnits({ site, players }: Stage): Promise<Map<Player, UnitView>> {
  const { units } = await site.cluster.client().units();
  const entries = [...players].flatMap((player) =>
    units
      .filter(({ name }) => name === `${player.deployment.name}.service`)
      .map((unit) => [player, unit] as const),
  );

  return new Map(entries);
}

/** A service without its first copy could not fail over. One that never gets a copy is then found to be down. */
async function awaitCopies(stage: Stage): Promise<void> {
  const lacksCopy = ([{ life }, { backup }]: [Player, UnitView]): boolean =>
    life.hasCopies && (!backup?.at || backup.lacksStandby === true);

  for (const deadlineMs = Date.now() + PATIENCE_MS; Date.now() < deadlineMs; await sleep(2_000)) {
    if (![...(await readUnits(stage))].some(lacksCopy)) return;
  }
}

async function disturb({ site }: Stage, step: SharedStep, machine: Machine): Promise<Command | undefined> {
  if (isOutage(step)) {
    if (step === "partition") machine.partition();
    else await machine.vanish();

    await sleep(site.ttlMs + OUTAGE_MS);
    return undefined;
  }

  const command = await site.flotillactl("machine", step, machine.name, "--timeout=600");
  requireSuccess(await site.flotillactl("machine", "undrain", machine.name));

  // The kernel update is due whatever the cluster says.
  if (step === "reboot" && !command.isSuccess) await machine.reboot();
  return command;
}

const awaitMachines = ({ site }: Stage): Promise<void> =>
  waitUntil(PATIENCE_MS, "every machine is ready", () => areAllReady(site.cluster));

/** The step strikes the machine with the most services. */
async function playSharedStep(stage: Stage, step: SharedStep): Promise<void> {
  if (isOutage(step)) await awaitCopies(stage);

  const units = await readUnits(stage);
  const residentsOf = ({ name }: Machine): Player[] =>
    [...stage.players].filter((player) => units.get(player)?.machine?.name === name);

  const machine = stage.site.rig.machines.toSorted(
    (a, b) => residentsOf(b).length - residentsOf(a).length,
  )[0]!;
  const residents = residentsOf(machine);

  const beganMs = Date.now();
  const command = await disturb(stage, step, machine);
  if (!isOutage(step)) await awaitMachines(stage);

  // A failure counts for the services that it names, or else for all on the machine.
  const named = residents.filter(({ deployment }) => command && mentions(command.output, deployment.name));
  const concerned = command?.isSuccess === false && named.length > 0 ? named : residents;

  const concludeAll = (current: Step): Promise<unknown> =>
    Promise.all(
      [...stage.players].map((player) => {
        const copiedAt = units.get(player)?.backup?.at;
        return conclude(stage, player, {
          ...{ step: current, name: player.deployment.name, beganMs },
          commands: command && concerned.includes(player) ? [command] : [],
          struck: residents.includes(player) ? machine.name : undefined,
          copiedMs: copiedAt ? Date.parse(copiedAt) : undefined,
        });
      }),
    );

  await concludeAll(step);
  if (!isOutage(step)) return;

  machine.heal();
  await machine.boot();
  await awaitMachines(stage);
  await concludeAll("recover");
}

/** Returns the history of each life. */
export async function play(
  site: Site,
  { lives, sharedSteps }: Batch,
  report: Stage["report"],
  say: (line: string) => void,
): Promise<Map<Life, readonly string[]>> {
  const all = lives.map((life): Player => ({ ...createService(life), ledger: emptyLedger, history: [] }));
  const players = new Set(all);
  await Promise.all(site.rig.machines.map((machine) => installPackages(machine, all)));

  const visitor = startVisitor(site.rig.machines, () =>
    [...players].map(({ life, deployment, answers }) => ({
      program: life.kind === "postgresql-template" ? "postgresql" : "redis",
      port: deployment.port,
      answers,
    })),
  );

  const stage = { site, visitor, players, report };
  const limited = pLimit(STEPS_AT_ONCE);

  for (const [period, shared] of [...sharedSteps, undefined].entries()) {
    say(`the own steps of ${players.size} services`);
    await Promise.all(all.map((one) => limited(() => playOwnSteps(stage, one, one.life.periods[period]!))));
    if (shared === undefined || players.size === 0) break;

    say(shared);
    await playSharedStep(stage, shared);
  }

  await visitor.stop();
  return new Map(all.map(({ life, history }) => [life, history]));
}
