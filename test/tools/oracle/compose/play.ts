// Plays projects side by side, with Compose or with Flotilla. In each round, every project takes one step, and the
// machines then come to rest.
import { mkdirSync, writeFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { initPid } from "../../rig/power.ts";
import { signal, waitUntil } from "../../rig/process.ts";
import type { Machine, Rig } from "../../rig/rig.ts";
import type { Result } from "../client.ts";
import { parseStep, type Step } from "../scenario.ts";
import { askPorts, findProbes, type Probe, readLog } from "./observe.ts";
import { composeFileOf, LOGS, type Project, REPLICATED } from "./projects.ts";
import { type Claims, isFinished, type Play, savePlay } from "./recording.ts";

/** A container or unit, as its manager sees it. */
export interface State {
  readonly project: string;
  readonly text: string;
  /** The manager has work left, or has not yet noticed what the process did. */
  readonly isBusy: boolean;
}

export interface Side {
  readonly name: string;
  /** Its own machines of the rig, and its own part of the shared storage. */
  readonly rig: Rig;
  /** Runs the command of a step. */
  command(project: Project, step: Step): Promise<Result>;
  stopContainer(probe: Probe): Promise<Result>;
  /** Performs a step that concerns a whole machine, once for all projects. */
  disturbMachine(step: Step): Promise<Result>;
  readStates(probes: readonly Probe[]): Promise<State[]>;
  readClaims?(): Promise<(project: Project) => Claims>;
  /** Removes a project that is stuck, so that it holds up no other. */
  remove(project: Project): Promise<unknown>;
}

export const LIMIT_MS = 420_000;
export const NOTHING: Result = { isSuccess: true, output: "" };

/** A poll costs the manager processor time for each project. */
const pollMsFor = (projects: number): number => 500 + 60 * projects;

/** The machines are at rest after so many polls without a change. Polls slow down with the machines. */
const QUIET_POLLS = 2;

/** A command or a manager that still has work gets longer. It may be waiting for something that will never happen. */
const PATIENCE_MS = 40_000;

/** SIGRTMIN+5 makes systemd reboot in order. */
const REBOOT_SIGNAL = 39;

const signals: Readonly<Record<string, string>> = { kill: "KILL", "exit-0": "USR2", "exit-1": "USR1" };

/** The project's directory within the shared storage. */
export const directoryOf = ({ name }: Project): string => `oracle/projects/${name}`;

export const resultOf = (execution: Promise<string>): Promise<Result> =>
  execution.then(
    (output) => ({ isSuccess: true, output }),
    (error) => ({ isSuccess: false, output: error.message }),
  );

/** On a busy host, so many containers take longer to stop than `machine.reboot()` allows. */
export async function reboot(machine: Machine): Promise<void> {
  const before = machine.bootId();
  signal(initPid(machine.directory), REBOOT_SIGNAL);
  await waitUntil(LIMIT_MS, `${machine.name} boots`, () => ![undefined, before].includes(machine.bootId()));
  await machine.waitUp(LIMIT_MS);
}

function writeProject({ storage }: Rig, project: Project, done: readonly Step[]): void {
  const directory = `${storage.directory}/${directoryOf(project)}`;

  mkdirSync(directory, { recursive: true });
  writeFileSync(`${directory}/compose.yaml`, composeFileOf(project, done, storage.mountPoint));
  writeFileSync(`${directory}/.env`, "COMPOSE_PROFILES=on\n");
}

async function performStep(
  side: Side,
  { project, observations }: Play,
  probes: readonly Probe[],
): Promise<Result> {
  const done = project.steps.slice(0, observations.length + 1);
  const step = done.at(-1)!;
  const { verb, words } = parseStep(step);
  const ending = signals[verb];

  if (ending === undefined && verb !== "engine-stop") {
    writeProject(side.rig, project, done);
    return side.command(project, step);
  }

  const probe = probes.find((each) => each.project === project.name && each.service === words[0]);
  if (probe === undefined) {
    return NOTHING;
  }

  if (ending === undefined) {
    return side.stopContainer(probe);
  }

  await probe.machine.exec("kill", "-s", ending, probe.pid);
  return NOTHING;
}

/** Returns the result of each play, which stays undefined for as long as its command runs. */
async function beginSteps(side: Side, plays: readonly Play[], step: Step): Promise<(Result | undefined)[]> {
  const { verb } = parseStep(step);

  // A machine that is off cannot be polled.
  if (verb === "reboot" || verb === "power-cut") {
    const result = await side.disturbMachine(step);
    return plays.map(() => result);
  }

  const probes = await findProbes(side.rig);
  const shared = verb === "drain" ? side.disturbMachine(step) : undefined;
  const results: (Result | undefined)[] = plays.map(() => undefined);

  for (const [index, play] of plays.entries()) {
    void (shared ?? performStep(side, play, probes)).then((result) => {
      results[index] = result;
    });
  }

  return results;
}

/** Returns the probes at rest, and the projects that were still changing when the time ran out. */
async function settle(
  side: Side,
  plays: readonly Play[],
  results: readonly (Result | undefined)[],
): Promise<{ probes: Probe[]; restless: Project[] }> {
  const deadlineMs = performance.now() + LIMIT_MS;
  const pollMs = pollMsFor(plays.length);
  const watches = plays.map(({ project }) => ({ project, previous: "", quietPolls: 0, isBusy: false }));

  for (;;) {
    await sleep(pollMs);

    const probes = await findProbes(side.rig);
    const states = await side.readStates(probes);

    for (const [index, watch] of watches.entries()) {
      const log = readLog(side.rig, watch.project);
      const ownProbes = probes.filter(({ project }) => project === watch.project.name);
      const ownStates = states.filter(({ project }) => project === watch.project.name);
      const current = JSON.stringify([
        ownProbes.map(({ pid }) => pid),
        ownStates,
        log.length,
        results[index],
      ]);

      // One replica may exit after the others have become ready.
      const lines = log.filter((line) => !line.startsWith(`${REPLICATED} exit `));
      const isStarting = ({ service }: Probe): boolean =>
        lines.findLast((line) => line.startsWith(`${service} `)) !== `${service} ready`;

      watch.quietPolls = current === watch.previous ? watch.quietPolls + 1 : 0;
      watch.previous = current;
      watch.isBusy = !results[index] || ownProbes.some(isStarting) || ownStates.some(({ isBusy }) => isBusy);
    }

    // A project may be waiting for its turn, so all must be quiet at the same time.
    const neededPolls = watches.some(({ isBusy }) => isBusy) ? PATIENCE_MS / pollMs : QUIET_POLLS;
    const restless = watches.filter(({ quietPolls }) => quietPolls < neededPolls);

    if (restless.length === 0 || performance.now() > deadlineMs) {
      for (const { text } of states.filter(({ isBusy }) => isBusy)) {
        console.log(`  ${side.name} still has work for ${text}`);
      }

      return { probes, restless: restless.map(({ project }) => project) };
    }
  }
}

async function playRound(side: Side, plays: readonly Play[], step: Step): Promise<void> {
  const pending = await beginSteps(side, plays, step);
  const { probes, restless } = await settle(side, plays, pending);
  const results = [...pending];
  const claimsOf = await side.readClaims?.();

  for (const [index, { project, observations }] of plays.entries()) {
    const own = probes.filter((probe) => probe.project === project.name);
    const seen = observations.flatMap(({ events }) => events).length;

    observations.push({
      ...(results[index] ?? { isSuccess: false, output: "" }),
      events: readLog(side.rig, project).slice(seen),
      running: new Map(own.map(({ service, revision }) => [service, revision] as const).sort()),
      processes: own.map(({ machine, service, revision }) => `${machine.name} ${service} ${revision}`).sort(),
      answers: await askPorts(side.rig, project),
      isStuck: results[index] === undefined || restless.includes(project),
      claims: claimsOf?.(project),
    });
  }
}

/** Records each play in the directory once it is finished. */
export async function play(side: Side, projects: readonly Project[], directory: string): Promise<void> {
  const plays = projects.map((project): Play => ({ project, observations: [] }));
  const logs = `${side.rig.storage.directory}/${LOGS}`;

  mkdirSync(logs, { recursive: true });
  for (const { name } of projects) {
    writeFileSync(`${logs}/${name}`, "");
  }

  for (let open = plays, round = 0; open.length > 0; round++) {
    const startMs = performance.now();
    await playRound(side, open, open[0]!.project.steps[round]!);
    console.log(`  ${side.name}, step ${round + 1}: ${Math.round((performance.now() - startMs) / 1000)} s`);

    const finished = open.filter(isFinished);
    for (const each of finished) {
      savePlay(directory, each);
    }

    open = open.filter((each) => !finished.includes(each));

    if (open.length > 0) {
      await Promise.all(finished.map(({ project }) => side.remove(project)));
    }
  }
}
