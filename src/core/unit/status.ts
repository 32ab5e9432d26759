// Whether a unit is up depends on systemd's state, on its last start and on its health. This file is the one place that
// combines these facts into a status, so that rollouts, DNS, moves and the client all agree. Each status has a code,
// which gives the reason, and belongs to one of a few states.

/** Every reason code, with the state that it belongs to. */
const states = {
  unplaced: "pending",
  /** Any process that exists is from an earlier start. */
  "start-due": "pending",
  /** systemd has the job, and stops the previous process or starts the required units first. */
  queued: "starting",
  /** A new leader has not read the state of its machine yet. */
  unobserved: "pending",
  activating: "starting",
  deactivating: "starting",
  /** The first health check is under way. */
  "first-check": "starting",
  "not-healthy-yet": "starting",
  /** A process with data is late, but is left to finish its start. */
  "slow-start": "starting",
  /** An instance of a replica set that does not have every acknowledged write yet. */
  "not-in-sync": "starting",
  running: "ready",
  /** A job whose success is recorded. */
  done: "completed",
  exited: "completed",
  /** The machine could not install, start or stop the unit. */
  "step-failed": "failed",
  "process-failed": "failed",
  /** systemd restarts it after a failure. */
  restarting: "failed",
  "crash-loop": "failed",
  unhealthy: "failed",
  /** Another process listens on the unit's Port=. */
  "port-taken": "failed",
  /** The unit listens, but its clients cannot connect. */
  "port-unreachable": "failed",
  "given-up": "failed",
  unreachable: "unknown",
  "check-unable": "unknown",
} as const;

export type StatusCode = keyof typeof states;
export type StatusState = (typeof states)[StatusCode];

export interface UnitStatus {
  readonly state: StatusState;
  readonly code: StatusCode;
  /** The message of the failed step or check. It is for people: decisions read `state` and `code`. */
  readonly detail?: string | undefined;
}

/** What is known about a unit on one machine. A fact that is left out does not count. */
export interface StatusFacts {
  readonly systemd: { readonly active: string; readonly sub: string } | "unplaced" | "unreachable";
  /** The progress of the last requested start. */
  readonly start?: "due" | "under-way" | "done" | undefined;
  readonly rest?: "done" | "given-up" | null | undefined;
  readonly stepProblem?: string | undefined;
  readonly health?: HealthFacts | null | undefined;
  /** The role of an instance of a replica set. */
  readonly role?: string | undefined;
}

export interface HealthFacts {
  readonly status: "starting" | "healthy" | "unhealthy" | "unknown";
  readonly reason: string | null;
  readonly code?:
    | "crash-loop"
    | "check-unable"
    | "port-taken"
    | "port-unreachable"
    | "slow-start"
    | undefined;
  /** It has not been healthy since its start, and the user has set no limit for that. */
  readonly isStarting?: true | undefined;
}

export const statusWith = (code: StatusCode, detail?: string | null): UnitStatus => ({
  state: states[code],
  code,
  detail: detail ?? undefined,
});

/** The single definition of whether a unit is up. Callers choose how long the status must last. */
export function unitStatus(facts: StatusFacts): UnitStatus {
  const { systemd, start = "done", rest, stepProblem, health } = facts;
  if (rest) return statusWith(rest);
  if (typeof systemd === "string") return statusWith(systemd);

  const process = processCode(systemd);
  if (stepProblem !== undefined && (start !== "done" || process !== "running")) {
    return statusWith("step-failed", stepProblem);
  }

  if (start === "due") return statusWith("start-due");

  // Until its job has ended, systemd may still report the previous process, or that process's exit status.
  const code = start === "under-way" && process !== "activating" ? "queued" : process;
  if (states[code] === "failed") return statusWith(code);

  // The findings about a port may then also be outdated.
  const isStale = code === "queued" && health?.code !== "crash-loop";
  if (health?.status === "unhealthy" && !isStale) {
    return statusWith(health.code ?? "unhealthy", health.reason);
  }

  return code === "running" ? statusOfRunning(facts) : statusWith(code);
}

/** The status of whichever process runs. Clients are served by the previous one until a restart really begins. */
export function servingStatus({ systemd, rest, health, role }: StatusFacts): UnitStatus {
  // A timer may have run a completed job again.
  const hasFailedSince = rest === "done" && typeof systemd !== "string" && systemd.active === "failed";
  return unitStatus({ systemd, rest: hasFailedSince ? undefined : rest, health, role });
}

function processCode({ active, sub }: { readonly active: string; readonly sub: string }): StatusCode {
  if (active === "failed") return "process-failed";

  // Newer versions of systemd also have auto-restart-queued.
  if (sub.startsWith("auto-restart")) return "restarting";
  if (active === "active" || active === "reloading" || active === "refreshing") return "running";
  if (active === "inactive") return "exited";

  return active === "deactivating" ? active : "activating";
}

function statusOfRunning({ health, role }: StatusFacts): UnitStatus {
  if (health?.code) return statusWith(health.code, health.reason);
  if (role !== undefined && role !== "primary" && role !== "standby") return statusWith("not-in-sync", role);
  if (!health || health.status === "healthy") return statusWith("running");

  const isFirst = health.status === "starting" && health.reason === null;
  return statusWith(isFirst ? "first-check" : "not-healthy-yet", health.reason);
}

/** The status that represents several units, or the copies of a global unit. Undefined for an empty list. */
export function worstOf<Each extends UnitStatus>(all: readonly Each[]): Each | undefined {
  const order = ["failed", "unknown", "pending", "starting", "completed", "ready"] as const;
  return order.flatMap((state) => all.find((one) => one.state === state) ?? [])[0];
}

const phrases: Readonly<Record<StatusCode, string>> = {
  unplaced: "is not placed on any machine",
  "start-due": "has not started",
  queued: "is starting",
  unobserved: "has not been observed yet",
  activating: "is activating",
  deactivating: "is deactivating",
  "first-check": "is active, but not healthy yet",
  "not-healthy-yet": "is active, but not healthy yet",
  "slow-start": "is still starting",
  "not-in-sync": "is not in sync",
  running: "is running",
  done: "has completed",
  exited: "is inactive",
  "step-failed": "failed",
  "process-failed": "failed",
  restarting: "keeps failing and systemd restarts it",
  "crash-loop": "is unhealthy",
  unhealthy: "is unhealthy",
  "port-taken": "is unhealthy",
  "port-unreachable": "is unhealthy",
  "given-up": "has failed and is no longer retried",
  unreachable: "is in an unknown state",
  "check-unable": "cannot be checked",
};

/** The words that follow the unit's name, such as `is unhealthy on m1: HTTP 500`. */
export const describeStatus = ({ code, detail }: UnitStatus, machine?: string): string =>
  `${phrases[code]}${machine === undefined ? "" : ` on ${machine}`}${detail === undefined ? "" : `: ${detail}`}`;

/** Like `describeStatus`, for an abandoned start. It adds a hint, because a slow start looks like a broken one. */
export const describeFailedStart = (status: UnitStatus, machine?: string): string =>
  `${describeStatus(status, machine)}${status.code === "unhealthy" ? " (if it needs longer to start, raise HealthStartPeriod=)" : ""}`;

/** How long a status has to last until it counts, in milliseconds. */
export const statusStableMs = {
  pending: Number.POSITIVE_INFINITY,
  starting: Number.POSITIVE_INFINITY,
  /** A service that dies at once is active for a moment. */
  ready: 1_000,
  completed: 2_000,
  failed: 200,
  /** Outlasts a change of leader, after which every machine is unreachable for a moment. */
  unknown: 30_000,
} as const;

/** A check that cannot run will not verify the start, however long one waits. */
export const isFailure = ({ state, code }: UnitStatus): boolean =>
  state === "failed" || code === "check-unable";
