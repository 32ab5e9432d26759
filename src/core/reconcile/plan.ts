// Compares what a unit should be on a machine (wanted.ts) with what the leader has observed there, and lists the steps
// between the two. The function is pure, and is called again after each step, so a new leader continues wherever the
// last one stopped. execute.ts performs the steps.
//
// An exclusive unit can start only while its gate, a file on the machine, is open for its generation: see
// docs/internals/guard.md. To push a unit is to write its files there.

import type { MachineFile } from "../lease/machine-files.ts";
import { namesOf } from "../lease/paths.ts";
import type { RequestNote } from "../machine/probes/inventory.ts";
import { completionNote, openReload, openRequest } from "./requests.ts";
import type { Wanted } from "./wanted.ts";

/** Stands for a unit file of which it is unknown whether systemd has loaded it. It differs from every definition. */
export const UNKNOWN_TEXT = "\0";

/** The note of a start after Flotilla has stopped the unit. Generations count from 1. */
export const NOT_STARTED = 0;

/** What a leader observes of one unit on a machine. */
export interface Seen {
  /** The unit file and the drop-in on the machine; undefined: not there. */
  readonly text: string | undefined;
  readonly dropIn: string | undefined;
  /** systemd's ActiveState; undefined: not loaded there. */
  readonly active: string | undefined;
  /** The generation of its gate, and that of its last start; undefined: none. */
  readonly gate: number | undefined;
  readonly started: number | undefined;
  /** The last generation in which a unit that runs once was asked to start, with any result. */
  readonly asked?: number | undefined;
  /** The last request that has reached the machine. */
  readonly request?: RequestNote | undefined;
  /** The generation of a stop that is still open, whatever has been started since. */
  readonly deferredStop?: number | undefined;
  /** The generation of the last reload that has been carried out, and of one that is under way or waits for another try. */
  readonly reloaded?: number | undefined;
  readonly reloading?: number | undefined;
  /** The units for which it runs: see unused.ts. */
  readonly users?: readonly string[] | undefined;
  /** It is the machine's own unit of that name that runs: see own-files.ts. */
  readonly isForeign?: boolean | undefined;
  /** Why the last start that found it running has failed. */
  readonly failedRequest?: { readonly generation: number; readonly message: string } | undefined;
  /** systemd has not reported the result of that start yet. */
  readonly isStarting?: boolean | undefined;
  /** The generation of the start that the guards stopped because the lease had expired. */
  readonly fenced?: number | undefined;
  /** When that lease expired, in ms since the epoch on the leader's clock. */
  readonly fencedAt?: number | undefined;
  /** It may have started something outside its cgroup. */
  readonly isOutside: boolean;
}

/** One thing to do on a machine, in the terms of systemd and the lease. */
export type Step = { readonly reason: string } & (
  | { readonly do: "ungate" | "stop" | "stop-unused" | "remove" }
  | {
      readonly do: "push";
      readonly text: string;
      readonly dropIn: string;
      readonly files: readonly MachineFile[];
    }
  | { readonly do: "renew-generation" | "mark-started" | "defer-stop"; readonly generation: number }
  | { readonly do: "reload" | "note-reload"; readonly generation: number }
  /** An operator's stop. Unlike "stop" it proves nothing, and systemd may start the unit again. */
  | { readonly do: "stop-once"; readonly generation: number }
  | { readonly do: "note-request"; readonly note: RequestNote }
  | { readonly do: "note-users"; readonly users: readonly string[] }
  /** A start request for a unit that runs: see second-start.ts. */
  | { readonly do: "start-dependencies"; readonly generation: number; readonly completion: RequestNote }
  | { readonly do: "note-outside"; readonly outside: string }
  | { readonly do: "release"; readonly generation: number; readonly isLoose?: true }
  | {
      readonly do: "gate";
      readonly generation: number;
      readonly where: string | undefined;
      readonly outside: string | undefined;
      /** The unit is up and stays so. The step fails if the unit is down once the gate is there. */
      readonly isUp?: true;
    }
  | {
      readonly do: "start" | "restart";
      readonly generation: number;
      readonly exclusive: boolean;
      /** The request is noted on the machine first, because a unit that runs once must not start twice. */
      readonly isNoted?: true;
      /** For a restart: the generation of the request, if that is not `generation`. */
      readonly request?: number;
      /** The note to leave when systemd has finished the start. */
      readonly completion?: RequestNote;
    }
);

/** The steps for one unit, in order; `waitsFor` names a unit that has to be ready first. */
export interface Plan {
  readonly steps: readonly Step[];
  readonly waitsFor: string | undefined;
}

/**
 * The steps that turn what is observed into what is wanted. `isPrepared` tells whether another unit may be started on the
 * machine: pushed, loaded and, if exclusive, gated.
 */
export function plan(wanted: Wanted, seen: Seen, isPrepared: (unit: string) => boolean): Plan {
  if (wanted.kind === "absent") return { steps: planAbsence(wanted, seen), waitsFor: undefined };

  const push = planPush(wanted, seen);
  const stop = wanted.kind === "loaded" ? planStop(seen, wanted.reason) : [];
  const requested = planRequest(wanted, seen, push);
  if (requested) return { steps: [...stop, ...requested], waitsFor: undefined };

  const reload = planReload(wanted, seen);
  if (wanted.kind === "loaded" || reload.length > 0)
    return { steps: [...stop, ...push, ...reload], waitsFor: undefined };

  if (!needsStart(wanted, seen)) {
    return { steps: [...push, ...planOutside(wanted, seen)], waitsFor: undefined };
  }

  if (keepsRunning(wanted, seen) || joinsLease(wanted, seen))
    return planKeptStart(wanted, seen, push, isPrepared);

  // It ran, and its work may be half done. The next leader must not start it again.
  const hasFailed = wanted.runsOnce && seen.asked === wanted.generation && seen.active === "failed";
  if (hasFailed && (!wanted.exclusive || seen.gate === wanted.generation)) {
    return { steps: [...push, markStarted(wanted, "the unit failed")], waitsFor: undefined };
  }

  if (wanted.exclusive) return planExclusive(wanted, seen, push, isPrepared);
  const waitsFor = wanted.after.find((unit) => !isPrepared(unit));
  return { steps: waitsFor === undefined ? planNonExclusive(wanted, seen, push) : push, waitsFor };
}

type Present = Exclude<Wanted, { kind: "absent" }>;

/** The gate goes first, so that nothing starts the unit again. The release is true once the stop is confirmed. */
function planAbsence({ reason, generation, isAwaited, keepsFiles }: Absent, seen: Seen): Step[] {
  const release: Step[] = generation === undefined ? [] : [{ do: "release", generation, reason }];
  if (!isOurs(seen)) return release;

  const stop = planStop(seen, reason);
  if (keepsFiles && isGuarded(seen)) return stop;

  const remove: Step = { do: "remove", reason };

  // A machine that cannot reload systemd, because /run is full for example, must not hold up a failover.
  if (isAwaited && generation !== undefined && seen.text === UNKNOWN_TEXT && !isGuarded(seen)) {
    return [...stop, { do: "release", generation, reason, isLoose: true }, remove];
  }

  // Without its gate the file starts nothing, so a unit that is awaited elsewhere is released before its files are removed. A
  // unit that was not exclusive could be started by anybody while it has a file, also after it became exclusive elsewhere.
  return isAwaited && isGuarded(seen) ? [...stop, ...release, remove] : [...stop, remove, ...release];
}

type Absent = Extract<Wanted, { kind: "absent" }>;

function planStop(seen: Seen, reason: string): Step[] {
  const steps: Step[] = [];
  if (seen.gate !== undefined) steps.push({ do: "ungate", reason });
  if (isRunning(seen) && !seen.isForeign) steps.push({ do: "stop", reason });
  return steps;
}

function planPush({ text, dropIn, files }: Present, seen: Seen): Step[] {
  if (seen.text === text && seen.dropIn === dropIn) return [];

  return [
    {
      do: "push",
      text,
      dropIn,
      files,
      reason: seen.text === undefined ? "not installed on the machine yet" : "the unit file changed",
    },
  ];
}

/** The steps for an open request, unless it is carried out by a start or restart. */
function planRequest(wanted: Present, seen: Seen, push: readonly Step[]): Step[] | undefined {
  const request = openRequest(wanted.requests, seen);

  const note = (reason: string, isInterrupted = false): Step => ({
    do: "note-request",
    note: { ...completionNote(wanted.requests, seen), ...(isInterrupted && { isInterrupted }) },
    reason,
  });

  // The note comes first: once the unit is installed, systemd may start it, and that run is newer than the request.
  if (request && seen.text === undefined && !isRunning(seen)) {
    return [note("the request was made before the unit came to the machine"), ...push];
  }

  if (request?.kind === "stop") {
    return [{ do: "stop-once", generation: request.generation, reason: "a stop was requested" }, ...push];
  }

  // The note of a later restart would make the stop pass for carried out.
  const deferred = openRequest({ stop: wanted.deferredStop }, seen)?.generation;
  if (deferred !== undefined && deferred !== seen.deferredStop && isRunning(seen)) {
    return [{ do: "defer-stop", generation: deferred, reason: "a launched unit requires the unit" }];
  }

  if (
    wanted.isUnrecorded &&
    seen.started &&
    seen.request === undefined &&
    isRunning(seen) &&
    !seen.isForeign
  ) {
    return [{ do: "stop", reason: wanted.reason }, ...push];
  }

  if (wanted.kind === "loaded") {
    return request || seen.request?.isInterrupted ? [...push, note("the unit stays stopped")] : undefined;
  }

  if (wanted.kind === "launched" || request?.kind !== "restart") {
    return undefined;
  }

  // The restart of an exclusive unit is a stop and a start, and only a note tells the next leader that it was running.
  if (wanted.exclusive && needsGate(wanted, seen)) {
    const wasRunning = isAlive(seen) && !seen.request?.isInterrupted;

    return wasRunning ? [note("the unit is about to be restarted", true)] : undefined;
  }

  if (isReplaceable(wanted, seen)) {
    return undefined;
  }

  return [...push, note("no process has to be replaced", seen.request?.isInterrupted)];
}

/** The steps for an open reload, once the files are pushed. It is repeated if its note is missing, which does no harm. */
function planReload(wanted: Present, seen: Seen): Step[] {
  const generation = openReload(wanted.requests, seen);
  if (generation === undefined) return [];

  if (isRunning(seen) && !seen.isForeign) {
    // systemd refuses to reload a unit that is on its way up or down. Its next state leads to another plan.
    const isDue = isUp(seen) && seen.reloading !== generation && !needsStart(wanted, seen);
    return isDue ? [{ do: "reload", generation, reason: "the unit's files changed" }] : [];
  }

  // Like any release, it starts a unit that is down on this machine. An exclusive one would need a new generation for that.
  const reason = "the next start reads the new files";
  const hasEnded = !!seen.started && !seen.isStarting && !seen.isForeign;
  const needsRevival = wanted.kind === "launched" && !wanted.exclusive && hasEnded;
  const revival: Step[] = needsRevival ? [{ do: "mark-started", generation: NOT_STARTED, reason }] : [];
  return [...revival, { do: "note-reload", generation, reason }];
}

/** An earlier release may have opened the gate without recognizing what the unit starts outside its cgroup. */
function planOutside({ outside }: Present, seen: Seen): Step[] {
  if (outside === undefined || seen.gate === undefined || seen.isOutside) return [];
  return [{ do: "note-outside", outside, reason: "the unit starts processes outside its cgroup" }];
}

/** A unit that was started in this generation is left to systemd, whether it runs, failed or is done. */
function needsStart(wanted: Present, seen: Seen): boolean {
  return (wanted.exclusive && needsGate(wanted, seen)) || isStartDue(wanted, seen);
}

/** Whether a release restarts the process that systemd has started. A job finishes, and its next run has the new definition. */
const isReplaceable = ({ exclusive, runsOnce }: Present, seen: Seen): boolean =>
  isAlive(seen) && !exclusive && !runsOnce;

const needsGate = ({ generation, rests }: Present, { gate, started }: Seen): boolean =>
  !rests && (gate !== generation || started !== generation);

/** Whether Flotilla has to ask systemd for a start or restart. */
function isStartDue(wanted: Present, seen: Seen): boolean {
  const { kind, generation, rests, requests } = wanted;

  if (rests) {
    return false;
  }

  const request = openRequest(requests, seen)?.kind;

  if (kind === "launched") {
    return seen.started !== generation || request === "start" || seen.request?.isInterrupted === true;
  }

  return (request === "restart" && isReplaceable(wanted, seen)) || seen.request?.isInterrupted === true;
}

/** Whether a unit still runs from the start that a rollback has kept. */
export function keepsRunning({ kind, keptStart, exclusive, generation }: Present, seen: Seen): boolean {
  if (kind !== "launched" || keptStart === undefined || seen.started !== keptStart || !isUp(seen)) {
    return false;
  }

  return !exclusive || seen.gate === keptStart || seen.gate === generation;
}

/** A restart would stop the units that require the timer, and repeat its OnActiveSec=. */
function joinsLease(wanted: Present, seen: Seen): boolean {
  const isCurrent = wanted.kind === "needed" || seen.started === wanted.generation;
  return wanted.joinsLease === true && needsGate(wanted, seen) && isCurrent && isUp(seen);
}

/** Carries a running unit over into the wanted generation. */
function planKeptStart(
  wanted: Present,
  seen: Seen,
  push: readonly Step[],
  isPrepared: (unit: string) => boolean,
): Plan {
  const { exclusive, generation, where, outside } = wanted;
  const reason = wanted.joinsLease
    ? "the timer has become exclusive"
    : "the unit never ran the revision that was rolled back";
  const mark = markStarted(wanted, reason);
  if (!exclusive || seen.gate === generation) return { steps: [...push, mark], waitsFor: undefined };

  const leaseTarget = namesOf(wanted.delayS).target;
  if (!isPrepared(leaseTarget)) return { steps: push, waitsFor: leaseTarget };

  const gate: Step = { do: "gate", generation, where, outside, isUp: true, reason };
  return { steps: [...push, gate, mark], waitsFor: undefined };
}

/** Stored events are recognized by this text. */
export const LEASE_EXPIRED = "the machine's lease expired before a leader with quorum could renew it";

function leaseExpired({ delayS }: Present): string {
  const setting =
    delayS === undefined
      ? "set FailoverDelay= in the unit or raise flotillactl lease --ttl"
      : `raise FailoverDelay= (now ${delayS}s)`;
  return `${LEASE_EXPIRED}; to tolerate longer interruptions, ${setting}`;
}

/**
 * An exclusive unit runs only behind a gate of its own generation. The gate waits for the lease, because a fence that is
 * under way would remove it. It waits for nothing else: units that need each other would wait forever.
 */
function planExclusive(
  wanted: Present,
  seen: Seen,
  push: readonly Step[],
  isPrepared: (unit: string) => boolean,
): Plan {
  const { reason, generation, where, outside } = wanted;
  const leaseTarget = namesOf(wanted.delayS).target;
  const isGated = seen.gate === generation;
  const hasRunBefore = !isGated && seen.started === generation;

  // Its stop was refused, and is not wanted any more. Another attempt would only disturb its users.
  if (hasRunBefore && where !== undefined && seen.gate === undefined && isUp(seen) && push.length === 0) {
    if (!isPrepared(leaseTarget)) return { steps: [], waitsFor: leaseTarget };
    const gate = { do: "gate", generation, where, outside, isUp: true } as const;
    return { steps: [{ ...gate, reason: "the unit was not stopped" }], waitsFor: undefined };
  }

  const steps: Step[] = [];
  if (!isGated) {
    steps.push(
      ...planStop(
        seen,
        hasRunBefore ? "the unit's permission to run was withdrawn" : "a restart is required",
      ),
    );
  }

  if (hasRunBefore) {
    const why =
      seen.fenced === generation
        ? leaseExpired(wanted)
        : "an exclusive unit needs a new generation for each start";
    steps.push({ do: "renew-generation", generation, reason: why });

    return { steps, waitsFor: undefined };
  }

  steps.push(...push);
  if (!isGated && !isPrepared(leaseTarget)) return { steps, waitsFor: leaseTarget };

  if (!isGated) steps.push({ do: "gate", generation, where, outside, reason });
  const isStarted = wanted.kind === "launched" || seen.request?.isInterrupted === true;
  const waitsFor = isStarted ? wanted.after.find((unit) => !isPrepared(unit)) : undefined;
  const begin = isGated ? startUnlessUp : start;
  if (waitsFor === undefined) steps.push(isStarted ? begin(wanted, seen) : markStarted(wanted, reason));

  return { steps, waitsFor };
}

function planNonExclusive(wanted: Present, seen: Seen, push: readonly Step[]): Step[] {
  const { kind, generation, runsOnSince = Number.POSITIVE_INFINITY } = wanted;
  const { started = NOT_STARTED } = seen;
  const request = openRequest(wanted.requests, seen);

  // If this very start is under way already, systemd merges the two.
  if (
    seen.asked === generation ||
    !(isRunning(seen) || (request?.kind === "restart" && wanted.hasDependents))
  ) {
    return [...push, start(wanted, seen)];
  }

  // systemd ignores the start of a unit that runs.
  const restart = { ...start(wanted, seen), do: "restart", reason: "a restart is required" } as const;

  if (kind === "launched" && isRunning(seen) && started !== NOT_STARTED && started !== generation) {
    return [...push, started < runsOnSince ? restart : start(wanted, seen)];
  }

  return [
    ...push,
    request?.kind === "restart" ? { ...restart, request: request.generation } : startUnlessUp(wanted, seen),
  ];
}

function start({ generation, exclusive, runsOnce, requests, reason }: Present, seen: Seen) {
  // The note of the start answers only the requests that are older than its generation.
  const isCompleted = seen.request?.isInterrupted || (requests?.start ?? 0) > generation;

  return {
    do: "start",
    generation,
    exclusive,
    reason,
    ...(runsOnce && ({ isNoted: true } as const)),
    ...(isCompleted && { completion: completionNote(requests, seen) }),
  } as const;
}

function startUnlessUp(wanted: Present, seen: Seen): Step {
  const step = start(wanted, seen);
  const { generation, completion, reason } = step;
  const isRequested = openRequest(wanted.requests, seen)?.kind === "start" && !seen.request?.isInterrupted;

  return completion && isRequested && isUp(seen)
    ? { do: "start-dependencies", generation, completion, reason }
    : step;
}

const markStarted = ({ generation }: Present, reason: string): Step => ({
  do: "mark-started",
  generation,
  reason,
});

/**
 * A unit without a trace of Flotilla is somebody else's, whatever its name, and is never stopped. The note of its start is
 * the last trace to go, because the unit may have been started while its files were removed.
 */
export const isOurs = ({
  text,
  dropIn,
  gate,
  started,
  request,
}: Omit<Seen, "active" | "isOutside" | "isStarting">): boolean =>
  (text ?? dropIn ?? gate ?? started ?? request) !== undefined;

/** Pushed as an exclusive unit, or gated as one. */
export const isGuarded = ({ dropIn, gate }: Pick<Seen, "dropIn" | "gate">): boolean =>
  gate !== undefined || dropIn?.includes("=flotilla-lease") === true;

const isUp = ({ active }: Pick<Seen, "active">): boolean => active === "active";

/** The unit runs, and is not stopping. */
export const isAlive = (seen: Pick<Seen, "active">): boolean =>
  isRunning(seen) && seen.active !== "deactivating";

/** The unit runs, or is on its way up or down. */
export const isRunning = ({ active }: Pick<Seen, "active">): boolean =>
  active !== undefined && active !== "inactive" && active !== "failed";
