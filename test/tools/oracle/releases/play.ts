// Plays deployments side by side on a cluster. In each round, every deployment takes one step, and the
// machines then come to rest.

import { writeFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import pLimit from "p-limit";
import type { UnitView } from "../../../../src/api/contract/unit.ts";
import { type Copy, createCopy } from "../copy.ts";
import { listUnits, writeUnits } from "../managers.ts";
import { isBusy, outcomeOf, POLL_MS, RESTLESS_EVENTS, readStates, type States } from "../observe.ts";
import { parseStep, type Step } from "../scenario.ts";
import { type Cluster, cutPower, openCluster, setWorkers, upgrade } from "./cluster.ts";
import type { Deployment } from "./graphs.ts";
import type { Play } from "./recording.ts";
import { DONE, performStep, type StepResult, TIMEOUT } from "./steps.ts";

interface Run extends Play {
  readonly copy: Copy;
  linesSeen: number;
  /** The work that the leader still announced after the previous step. */
  blockedWork: readonly string[];
}

/** The state of one run at one time. */
interface Snapshot {
  readonly states: States;
  readonly units: readonly UnitView[];
  readonly newLines: number;
}

const REST_LIMIT_MS = 120_000;

/** The cluster is at rest after so many polls without a change. They slow down with the machines and the leader. */
const QUIET_POLLS = 5;

/** Work that the leader announces gets longer. It may never end, like the stop of a required unit. */
const PATIENT_POLLS = 16;

/** The clients share this process, so more at once would time out. */
const inTurn = pLimit(34);

function createRun({ rig }: Cluster, deployment: Deployment, number: number): Run {
  const copy = createCopy(rig, deployment, `f${number}_`);
  const loaded = JSON.stringify(deployment.loaded.map(copy.qualify));

  writeUnits(`${copy.directory}/units`, copy, Object.keys(deployment.units));
  writeFileSync(`${copy.directory}/units/flotilla.toml`, `owns = ["${copy.prefix}*"]\nload = ${loaded}\n`);

  return { deployment, copy, observations: [], linesSeen: 0, blockedWork: [] };
}

const nextStep = ({ deployment, observations }: Run): Step => deployment.steps[observations.length]!;

const isOpen = ({ deployment, observations }: Run): boolean =>
  observations.length < deployment.steps.length && !observations.at(-1)?.isRestless;

/** The machines' own units run only on m1. */
async function installOwnUnits({ rig }: Cluster, runs: readonly Run[]): Promise<void> {
  const files = runs
    .flatMap(({ copy }) => writeUnits(copy.directory, copy, Object.keys(copy.scenario.hostUnits ?? {})))
    .map((file) => file.replace(rig.storage.directory, rig.storage.mountPoint));

  if (files.length > 0) {
    await rig.machines[0]!.exec("cp", ...files, "/etc/systemd/system");
  }
}

async function performSteps(cluster: Cluster, runs: readonly Run[]): Promise<StepResult[]> {
  const { verb, words } = parseStep(nextStep(runs[0]!));

  if (verb === "upgrade") {
    return runs.map(() => DONE);
  }

  if (verb === "drain" || verb === "power-cut") {
    const result = await (verb === "drain"
      ? cluster.flotillactl("machine", "drain", ...words)
      : cutPower(cluster, words[0]!));

    // The progress of a drain names the units of all runs.
    return runs.map(() => (result.isSuccess ? { ...result, output: "" } : result));
  }

  if (runs.some((run) => parseStep(nextStep(run)).verb === "move")) {
    await setWorkers(cluster, "undrain");
  }

  return Promise.all(runs.map((run) => inTurn(() => performStep(cluster, run.copy, nextStep(run)))));
}

async function takeSnapshots({ rig, client }: Cluster, runs: readonly Run[]): Promise<Snapshot[]> {
  const listings = rig.machines.map(async (machine): Promise<States> => {
    const states = await readStates(machine);
    return states.map(([unit, state]) => [`${machine.name}/${unit}`, state]);
  });

  const [units, ...byMachine] = await Promise.all([listUnits(client), ...listings]);
  const states = byMachine.flat();

  return runs.map(({ copy, linesSeen }) => ({
    states: states.filter(([unit]) => unit.includes(copy.prefix)),
    units: units.filter(({ name }) => name.startsWith(copy.prefix)),
    newLines: copy.readLog().length - linesSeen,
  }));
}

function announcedWork({ units }: Snapshot): string[] {
  const hasWork = ({ pending, movingTo, isDestroyed, observed }: UnitView): boolean =>
    pending !== null ||
    movingTo !== null ||
    isDestroyed ||
    observed.some(
      ({ active, load, start = "done", stop }) =>
        active === "unknown" || load === "not-found" || start !== "done" || stop === "due",
    );

  return units.filter(hasWork).map(({ name }) => name);
}

/** Waits until the runs are at rest, except for those that never will be. */
async function settle(
  cluster: Cluster,
  runs: readonly Run[],
): Promise<(Snapshot & { isRestless: boolean })[]> {
  const deadlineMs = performance.now() + REST_LIMIT_MS;
  const watches = runs.map(() => ({ previous: "", quietPolls: 0 }));

  for (;;) {
    const snapshots = await takeSnapshots(cluster, runs);

    const judged = snapshots.map((snapshot, index) => {
      const watch = watches[index]!;
      const work = announcedWork(snapshot);
      const current = JSON.stringify([snapshot.states, snapshot.newLines, work]);

      watch.quietPolls =
        current === watch.previous && !snapshot.states.some(isBusy) ? watch.quietPolls + 1 : 0;
      watch.previous = current;

      const isLooping = snapshot.newLines > RESTLESS_EVENTS;
      const hasNewWork = work.some((name) => !runs[index]!.blockedWork.includes(name));
      return {
        ...snapshot,
        ...watch,
        isLooping,
        hasNewWork,
        isRestless: isLooping || watch.quietPolls < QUIET_POLLS,
      };
    });

    // A run may be waiting for its turn, so all must be quiet at the same time.
    const watched = judged.filter(({ isLooping }) => !isLooping);
    const neededPolls = watched.some(({ hasNewWork }) => hasNewWork) ? PATIENT_POLLS : QUIET_POLLS;

    if (watched.every(({ quietPolls }) => quietPolls >= neededPolls) || performance.now() > deadlineMs) {
      return judged;
    }

    await sleep(POLL_MS);
  }
}

async function playRound(cluster: Cluster, runs: readonly Run[]): Promise<void> {
  const results = await performSteps(cluster, runs);
  const snapshots = await settle(cluster, runs);

  for (const [index, run] of runs.entries()) {
    const [result, snapshot] = [results[index]!, snapshots[index]!];
    const { states, units, isRestless } = snapshot;
    const outcome = outcomeOf(run, result, states);
    const desired = Object.fromEntries(
      units.map((unit) => [unit.name.slice(run.copy.prefix.length), unit.desired]),
    );

    run.observations.push({ ...outcome, status: result.status, desired, isRestless });
    run.linesSeen += outcome.events.length;
    run.blockedWork = announcedWork(snapshot);
  }

  // Their units would keep the machines busy.
  for (const { copy } of runs.filter((_, index) => snapshots[index]!.isRestless)) {
    await cluster.flotillactl("destroy", `${copy.prefix}*`, TIMEOUT);
  }
}

/** `first` and `second` are the directories of builds. If they are the same, the step `upgrade` does nothing. */
export async function play(
  first: string,
  second: string,
  deployments: readonly Deployment[],
): Promise<Play[]> {
  const cluster = await openCluster(first);
  const runs = deployments.map((deployment, index) => createRun(cluster, deployment, index));
  await installOwnUnits(cluster, runs);

  for (let open = runs; open.length > 0; open = open.filter(isOpen)) {
    const startMs = performance.now();
    if (nextStep(open[0]!) === "upgrade" && second !== first) {
      await upgrade(cluster, second);
    }

    await playRound(cluster, open);
    console.log(
      `  step ${open[0]!.observations.length}: ${Math.round((performance.now() - startMs) / 1000)} s`,
    );
  }

  await cluster.rig.down();
  return runs.map(({ deployment, observations }) => ({ deployment, observations }));
}
