import { pauseMaxMs } from "../../../../src/core/lease/bound.ts";
import { furthestDeadlineCs } from "../../../../src/core/lease/paths.ts";
import type { Tenure } from "../whole/tenures.ts";
import type { World } from "../whole/world.ts";
import { isLeaseUp, isProcessInSlice } from "./cell.ts";
import { classesIn, directoryOf, emptyClassDirectory } from "./guard.ts";
import { type Boot, guardsStopMs } from "./machine.ts";

/** The machine's end of one registered connection: the session script, in the simulator's language. */
export interface SessionEnd {
  readonly epoch: number;
  readonly seq: number;
  isRegistered(): boolean;
  /** Answers one line. */
  take(line: string): void;
}

export interface SessionArguments {
  readonly cluster: string;
  readonly epoch: number;
  readonly seq: number;
  readonly machineId: string;
  /** The cluster that the machine is taken from by this. */
  readonly from: string | null;
  /** Who took the machine from which cluster, whatever boot it was in. */
  readonly givenUp: Map<string, string>;
  /** Towards the leader. */
  readonly say: (line: string) => void;
  /** Cuts every earlier connection. */
  readonly cutOthers: () => void;
}

/** So much memory every machine has. */
const memoryKiB = 1024 * 1024;

/** Registers, lists, and answers from then on; undefined when it was refused. */
export function registerSession(
  boot: Boot,
  { cluster, epoch, seq, machineId, from, givenUp, say, cutOthers }: SessionArguments,
  { judge, mutant, clock }: World,
): SessionEnd | undefined {
  const { run, systemd, files, id: bootId, nowCs } = boot;
  const before = run.registered;
  const isNewer =
    !before ||
    before.cluster !== cluster ||
    epoch > before.epoch ||
    (epoch === before.epoch && seq > before.seq);

  const isForeign = before !== undefined && before.cluster !== cluster && before.cluster !== from;
  const owner = isForeign ? before.cluster : from === null ? givenUp.get(cluster) : undefined;
  if (owner !== undefined && mutant !== "foreign-cluster-obeyed") return void say(`refused cluster ${owner}`);
  if (!isNewer && mutant !== "no-epoch-check") {
    return void say(`refused epoch ${before?.epoch} ${before?.seq}`);
  }

  if (from !== null) {
    givenUp.set(from, cluster);
    givenUp.delete(cluster);
    run.isAdopted = true;

    const latestCs = nowCs() + pauseMaxMs / 10;
    for (const [, directory] of classesIn(run)) {
      if (
        directory.moreCs > 0 &&
        directory.deadlineCs + directory.moreCs > latestCs &&
        mutant !== "foreign-hold-kept"
      ) {
        Object.assign(directory, { deadlineCs: latestCs, moreCs: 0 });
      }
    }
  }

  run.registered = { cluster, epoch, seq };

  const tenure: Tenure = {
    bootId,
    classes: () =>
      classesIn(run).map(([delayS, { gates, deadlineCs, moreCs }]) => ({
        delayS,
        gates,
        leftMs: deadlineCs > 0 ? (deadlineCs + moreCs - nowCs()) * 10 : Number.NEGATIVE_INFINITY,
      })),
    stopMs: () => guardsStopMs(boot),
  };

  judge.registered(machineId, tenure, { cluster, epoch, seq }, from);
  if (mutant !== "no-cut") cutOthers();

  const isRegistered = () =>
    mutant === "no-epoch-check" ||
    mutant === "no-cut" ||
    (run.registered?.epoch === epoch && run.registered.seq === seq);

  const renew = (inBoot: string, deadline: number, delayCs: number, holdCs: number): string => {
    if (inBoot !== bootId && mutant !== "reading-kept") return "boot";
    if (deadline > nowCs() + furthestDeadlineCs) return "far";

    for (const [delayS, directory] of classesIn(run)) {
      directory.deadlineCs = mutant === "relative-ttl" ? nowCs() + 240 : deadline;
      directory.moreCs = Math.max(0, holdCs - deadline) + (delayS === undefined ? delayCs : delayS * 100);
    }

    judge.renewed(machineId, { cluster, epoch, seq });
    return "ok";
  };

  const isMounted = (path: string | undefined) =>
    [...systemd.cells()].some(({ copy }) => copy?.mount?.where === path);

  const act = (line: string): string => {
    const words = line.split(" ");
    const delayS = words[0] === "in" ? Number(words.splice(0, 2)[1]) : undefined;
    const [verb, unit = "", value = "", where, holdCs] = words;
    const all = classesIn(run).map(([, directory]) => directory);
    const own = directoryOf(run, delayS);
    if (!own) return "bad";

    switch (verb) {
      case "clock":
        return "ok";
      case "renew":
        return renew(unit, Number(value), Number(where ?? 0), Number(holdCs ?? 0));
      case "class":
        if (!run.classes.has(Number(unit))) run.classes.set(Number(unit), emptyClassDirectory());
        return "ok";
      case "gate":
        for (const { gates, mounts } of all.filter((other) => other !== own)) {
          if (gates.has(unit) || (mounts.has(unit) && isMounted(mounts.get(unit)))) return "bad";
          mounts.delete(unit);
        }

        if (where !== undefined) own.mounts.set(unit, where);
        run.gated.set(unit, Number(value));
        own.gates.set(unit, Number(value));
        judge.opened(machineId, unit, own.isValid && isLeaseUp(systemd, delayS));

        return "ok";
      case "ungate":
        for (const { gates } of all) gates.delete(unit);
        return "ok";
      case "starting":
        run.starting.set(unit, Number(value));
        return "ok";
      case "started":
        run.started.set(unit, Number(value));
        return "ok";
      case "request":
        run.requests.set(unit, `${value} ${where}`);
        return "ok";
      case "stop":
        run.stops.set(unit, words.slice(2).join(" "));
        return "ok";
      case "forget":
        if (all.some(({ mounts }) => mounts.has(unit) && isMounted(mounts.get(unit)))) return "bad";

        for (const { mounts } of all) mounts.delete(unit);
        run.starting.delete(unit);
        run.started.delete(unit);
        run.requests.delete(unit);
        run.stops.delete(unit);
        run.gated.delete(unit);
        run.ran.delete(unit);

        return "ok";
      case "outside":
      case "setup":
      case "gone":
        return "ok";
      default:
        return "bad";
    }
  };

  say(`hello ${nowCs()} ${bootId} ${machineId}`);
  for (const [delayS, { gates, mounts, fenced, isFencing }] of classesIn(run)) {
    if (isFencing) say("fencing 1");
    const isLeaseActive = isLeaseUp(systemd, delayS);
    if (isLeaseActive && delayS === undefined) say("held 1");

    for (const { name, copy } of systemd.cells()) {
      if (copy && isProcessInSlice(copy, delayS)) say(`runs ${name}`);
    }

    for (const [unit, generation] of gates) say(`gate ${unit} ${generation}`);
    for (const [unit, path] of mounts) say(`mount ${unit} ${path}`);

    say(
      delayS === undefined
        ? `fenced ${fenced.size}`
        : `class ${delayS} ${Number(isLeaseActive)} ${fenced.size}`,
    );
  }

  for (const path of files.keys()) {
    const [, unit] = /\/([^/]+)\.d\/zz-flotilla\.conf$/.exec(path) ?? [];
    if (unit) say(`unit ${unit}`);
  }

  for (const [unit, generation] of run.starting) say(`starting ${unit} ${generation}`);
  for (const [unit, generation] of run.started) say(`started ${unit} ${generation}`);
  for (const [unit, note] of run.requests) say(`request ${unit} ${note}`);
  for (const [unit, note] of run.stops) say(`stop ${unit} ${note}`);
  say(`has ${memoryKiB} 2`);
  say("end");

  return {
    epoch,
    seq,
    isRegistered,
    take: (line) => {
      if (!isRegistered()) return say("refused superseded");

      if (line !== "clock") {
        judge.stepped(machineId, bootId, { cluster, epoch, seq }, `${line} at ${clock.now().toFixed(1)}`);
      }

      say(`${act(line)} ${nowCs()}`);
    },
  };
}
