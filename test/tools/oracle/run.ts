// Runs a batch of scenarios on one machine, each as two copies. The batch advances in rounds: every scenario takes one
// step, and the machine then comes to rest. The scenarios thus share the waiting, the reloads and the changes of leader.
import { setTimeout as sleep } from "node:timers/promises";
import type { Client } from "../../../src/api/client/client.ts";
import { waitUntil } from "../rig/process.ts";
import type { Machine, Rig } from "../rig/rig.ts";
import type { Result } from "./client.ts";
import { areSame, type Running, type Trial } from "./compare.ts";
import { type Copy, createCopy } from "./copy.ts";
import { endsComparison, isUnexplained, judge } from "./exceptions.ts";
import { listUnits, type Manager } from "./managers.ts";
import { isBusy, outcomeOf, POLL_MS, RESTLESS_EVENTS, readStates, type States } from "./observe.ts";
import type { JudgedStep, Report } from "./report.ts";
import { parseStep, type Scenario } from "./scenario.ts";

export interface Bench {
  readonly rig: Rig;
  readonly client: Client;
  readonly machine: Machine;
  readonly systemd: Manager;
  readonly flotilla: Manager;
  /** A scenario continues after a difference that the manual does not list. */
  readonly keepsGoing: boolean;
}

interface Side {
  readonly manager: Manager;
  readonly copy: Copy;
  /** The state after the previous step. */
  linesSeen: number;
  running: Running;
}

interface Run {
  readonly scenario: Scenario;
  readonly trials: Trial[];
  readonly systemd: Side;
  readonly flotilla: Side;
  /** The step that has begun and is not recorded yet. */
  current?: { readonly units: Trial["units"]; results?: readonly [Result, Result] } | undefined;
  isOver: boolean;
}

const LIMIT_MS = 180_000;

/** The machine is at rest after so many polls without a change. Each asks systemd and the leader, so it slows down with them. */
const QUIET_POLLS = 3;

/** A difference that the manual does not list gets longer to disappear. */
const PATIENT_POLLS = 12;

/** A round goes on without its remaining commands if none has ended for this long. They join a later round. */
const STRAGGLER_MS = 8000;

const nextStep = ({ scenario, trials }: Run): string => scenario.steps[trials.length] ?? "";
const awaitsLeader = (run: Run): boolean => parseStep(nextStep(run)).verb === "leader";

function trialOf(run: Run, states: States): Trial {
  const { units, results } = run.current!;
  return {
    scenario: run.scenario,
    step: nextStep(run),
    earlier: [...run.trials],
    before: run.systemd.running,
    isComparable: areSame(run.systemd.running, run.flotilla.running),
    units,
    systemd: outcomeOf(run.systemd, results![0], states),
    flotilla: outcomeOf(run.flotilla, results![1], states),
  };
}

async function changeLeader({ client, machine }: Bench): Promise<void> {
  await machine.exec("systemctl", "restart", "flotillad.service");
  await waitUntil(LIMIT_MS, "the new leader has reached the machine", () =>
    client.machines().then(
      ({ machines }) => machines[0]?.status === "ready",
      () => false,
    ),
  );

  await waitUntil(LIMIT_MS, "the new leader has observed every unit", async () => {
    const units = await listUnits(client);
    return units.every(({ machine, observed }) => machine === null || observed.length > 0);
  });
}

/** Begins the next step of these runs. */
async function beginSteps({ client }: Bench, runs: readonly Run[]): Promise<Promise<void>[]> {
  const units = await listUnits(client);

  return runs.map(async (run) => {
    const { prefix } = run.flotilla.copy;
    const own = units.filter(({ name }) => name.startsWith(prefix));
    const perform = ({ manager, copy }: Side): Promise<Result> => manager.perform(copy, nextStep(run));

    run.current = { units: new Map(own.map((unit) => [unit.name.replaceAll(prefix, ""), unit])) };
    run.current.results = await Promise.all([perform(run.systemd), perform(run.flotilla)]);
  });
}

/** Waits for the commands of a round, and returns the runs whose commands have ended. */
async function awaitCommands(runs: readonly Run[]): Promise<Run[]> {
  let ended: Run[] = [];
  let lastEndMs = performance.now();

  while (ended.length === 0 || (ended.length < runs.length && performance.now() - lastEndMs < STRAGGLER_MS)) {
    await sleep(POLL_MS);
    const now = runs.filter(({ current }) => current?.results !== undefined);
    if (now.length > ended.length) {
      ended = now;
      lastEndMs = performance.now();
    }
  }

  return ended;
}

/** Waits until the units of these runs are at rest. If they never are, the last observation shows what keeps them busy. */
async function settle({ client, machine }: Bench, runs: readonly Run[]): Promise<Trial[]> {
  const deadlineMs = performance.now() + LIMIT_MS;
  let previous = "";
  let quietPolls = 0;

  for (;;) {
    const [states, units] = await Promise.all([readStates(machine), listUnits(client)]);
    const trials = runs.map((run) => trialOf(run, states));
    const watched = runs
      .filter((_, index) => trials[index]!.flotilla.events.length <= RESTLESS_EVENTS)
      .flatMap(({ systemd, flotilla }) => [systemd.copy, flotilla.copy]);

    const isWatched = (name: string): boolean => watched.some(({ prefix }) => name.startsWith(prefix));
    const watchedStates = states.filter(([unit]) => isWatched(unit));

    const observation = JSON.stringify([
      watchedStates,
      units.filter(({ name }) => isWatched(name)).map(({ current, pending }) => [current, pending]),
      watched.map((copy) => copy.readLog().length),
    ]);

    quietPolls = observation === previous && !watchedStates.some(isBusy) ? quietPolls + 1 : 0;
    previous = observation;

    const isInDoubt = trials.some(isUnexplained);
    if (quietPolls >= (isInDoubt ? PATIENT_POLLS : QUIET_POLLS) || performance.now() > deadlineMs) {
      return trials;
    }

    await sleep(POLL_MS);
  }
}

function record({ keepsGoing }: Bench, run: Run, trial: Trial): void {
  const hasFailed = !keepsGoing && isUnexplained(trial);

  run.trials.push(trial);
  run.current = undefined;
  run.isOver = endsComparison(trial) || hasFailed || run.trials.length === run.scenario.steps.length;

  for (const side of ["systemd", "flotilla"] as const) {
    run[side].linesSeen += trial[side].events.length;
    run[side].running = trial[side].running;
  }
}

async function playRound(bench: Bench, open: readonly Run[]): Promise<void> {
  // The leader changes only when all scenarios wait for that.
  const isLeaderRound = open.every(awaitsLeader);
  const playing = isLeaderRound ? open : open.filter((run) => !awaitsLeader(run));
  const idle = playing.filter(({ current }) => current === undefined);
  const commands = await beginSteps(bench, idle);

  if (isLeaderRound) {
    await Promise.all(commands);
    await changeLeader(bench);
  }

  const ended = await awaitCommands(playing);
  const trials = await settle(bench, ended);
  for (const [index, run] of ended.entries()) {
    record(bench, run, trials[index]!);
  }
}

function createRun({ rig, systemd, flotilla }: Bench, scenario: Scenario, number: number): Run {
  const createSide = (manager: Manager, letter: string): Side => ({
    manager,
    copy: createCopy(rig, scenario, `${letter}${number}_`),
    linesSeen: 0,
    running: new Map(),
  });

  return {
    scenario,
    trials: [],
    systemd: createSide(systemd, "s"),
    flotilla: createSide(flotilla, "f"),
    isOver: false,
  };
}

const judgeStep = (trial: Trial): JudgedStep => ({
  step: trial.step,
  verdict: trial.isComparable ? judge(trial) : undefined,
  outcomes: { systemd: trial.systemd, Flotilla: trial.flotilla },
});

/** The units stay on the machine, because a new machine is quicker than removing them. */
export async function runBatch(bench: Bench, scenarios: readonly Scenario[]): Promise<Report[]> {
  const runs = scenarios.map((scenario, index) => createRun(bench, scenario, index));
  const plainCopies = runs.map(({ systemd }) => systemd.copy);
  const managedCopies = runs.map(({ flotilla }) => flotilla.copy);

  await Promise.all([bench.systemd.install(plainCopies), bench.flotilla.install(managedCopies)]);

  for (let open = runs; open.length > 0; open = open.filter(({ isOver }) => !isOver)) {
    await playRound(bench, open);
  }

  return runs.map(({ scenario, trials }) => ({ scenario, steps: trials.map(judgeStep) }));
}
