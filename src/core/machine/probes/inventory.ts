// When a leader registers on a machine, the session script first prints what Flotilla has there: the boot, the state of
// the lease, the gates and the running units. This file parses that inventory, or the script's refusal. ../session.ts
// runs the script.

import { FlotillaError } from "../../../util/error.ts";

/** How far a machine has come with the requests for a unit. */
export interface RequestNote {
  /** The generation of the last request that has reached the machine. */
  readonly generation: number;
  /** That request is under way, and is to end the run with this invocation ID. */
  readonly invocation?: string;
  /** The unit is being stopped for a restart, and has to be started afterwards. */
  readonly isInterrupted?: boolean;
}

/** What makes a unit stop later, and the other facts about its process that are kept in the same file. */
export interface StopNote {
  /** The generation of a stop that waits for the units that require it. */
  readonly deferredStop?: number | undefined;
  /** The units for which it runs. */
  readonly users?: readonly string[] | undefined;
  /** It runs from a file of the machine's own, and Flotilla has not started it. */
  readonly isForeign?: boolean | undefined;
  /** The generation of the last reload that has been carried out. */
  readonly reloaded?: number | undefined;
}

/** Stands for `isForeign` among the users of a note. No unit has this name. */
export const FOREIGN = "foreign";

/** Likewise, followed by the value of `reloaded`. */
export const RELOADED = "reloaded=";

/** Flotilla's state on a machine, which it reports when a connection registers. */
export interface Inventory {
  readonly machineId: string;
  readonly bootId: string;
  /** Units that were pushed. */
  readonly units: readonly string[];
  /** Exclusive units that may start there, with the generation of each gate. */
  readonly gates: ReadonlyMap<string, number>;
  /** Units whose start was about to be requested, with its generation. It may have begun. */
  readonly starting: ReadonlyMap<string, number>;
  /** Units that were started, with the generation of the last start. */
  readonly started: ReadonlyMap<string, number>;
  readonly requests: ReadonlyMap<string, RequestNote>;
  readonly stops: ReadonlyMap<string, StopNote>;
  /** Exclusive units that have processes, whether allowed or not. */
  readonly running: readonly string[];
  /** The lease target is up. */
  readonly isLeaseActive: boolean;
  /** The guards of some delay class are fencing. */
  readonly isFencing: boolean;
  /** Exclusive mounts. */
  readonly mounts: readonly { readonly unit: string; readonly path: string }[];
  /** Units that may have started something outside their cgroups. */
  readonly outside: readonly string[];
  /** How often its guards have fenced since the boot. */
  readonly fences: number;
  /** The same two facts for each delay class but the default one, by its seconds. */
  readonly classes: ReadonlyMap<number, { readonly isLeaseActive: boolean; readonly fences: number }>;
  /** Its memory and the cores that are online; null: it cannot say. */
  readonly capacity: { readonly memoryBytes: number; readonly cpus: number } | null;
}

/** "hello UPTIME BOOT MACHINE", then the lists; or the error "session-malformed". */
export function parseInventory(
  lines: readonly string[],
): { readonly inventory: Inventory; readonly machineCs: number } | FlotillaError {
  const [hello = "", ...rest] = lines;
  const greeting = /^hello (\d{1,15}) ([0-9a-f-]{36}) ([0-9a-f]{32})$/.exec(hello);
  if (!greeting) return malformedLine(hello);

  const [, uptime, bootId = "", machineId = ""] = greeting;
  const inventory = {
    machineId,
    bootId,
    units: [] as string[],
    gates: new Map<string, number>(),
    starting: new Map<string, number>(),
    started: new Map<string, number>(),
    requests: new Map<string, RequestNote>(),
    stops: new Map<string, StopNote>(),
    running: [] as string[],
    isLeaseActive: false,
    isFencing: false,
    mounts: [] as { unit: string; path: string }[],
    outside: [] as string[],
    fences: 0,
    classes: new Map<number, { isLeaseActive: boolean; fences: number }>(),
    capacity: null as Inventory["capacity"],
  };

  for (const line of rest) {
    const [, verb, name = "", value] = /^(\w+) (\S+)(?: (.+))?$/.exec(line) ?? [];
    if (verb === "unit") {
      inventory.units.push(name);
    } else if (verb === "gate" && isNumber(value)) {
      inventory.gates.set(name, Number(value));
    } else if (verb === "starting" && isNumber(value)) {
      inventory.starting.set(name, Number(value));
    } else if (verb === "started" && isNumber(value)) {
      inventory.started.set(name, Number(value));
    } else if (verb === "request" && isRequestNote(value)) {
      inventory.requests.set(name, parseRequestNote(value));
    } else if (verb === "stop" && value) {
      const [generation, ...words] = value.split(" ");
      const reloaded = words.find((word) => word.startsWith(RELOADED));
      inventory.stops.set(name, {
        deferredStop: Number(generation) || undefined,
        users: words.filter((word) => word !== FOREIGN && word !== reloaded),
        ...(reloaded && { reloaded: Number(reloaded.slice(RELOADED.length)) }),
        ...(words.includes(FOREIGN) && { isForeign: true }),
      });
    } else if (verb === "mount" && value) {
      inventory.mounts.push({ unit: name, path: value });
    } else if (verb === "outside") {
      inventory.outside.push(name);
    } else if (verb === "runs") {
      inventory.running.push(name);
    } else if (verb === "held") {
      inventory.isLeaseActive = true;
    } else if (verb === "fencing") {
      inventory.isFencing = true;
    } else if (verb === "fenced" && /^\d{1,9}$/.test(name)) {
      inventory.fences = Number(name);
    } else if (verb === "class" && /^\d{1,10} [01] \d{1,9}$/.test(`${name} ${value}`)) {
      inventory.classes.set(Number(name), {
        isLeaseActive: value?.[0] === "1",
        fences: Number(value?.slice(2)),
      });
    } else if (verb === "has" && isNumber(name) && isNumber(value)) {
      inventory.capacity = { memoryBytes: Number(name) * 1024, cpus: Number(value) };
    } else {
      return malformedLine(line);
    }
  }

  return { inventory, machineCs: Number(uptime) };
}

const isNumber = (text: string | undefined): boolean => /^\d{1,15}$/.test(text ?? "");

const isRequestNote = (text: string | undefined): text is string =>
  /^\d{1,15} (done|interrupted|[0-9a-f]{32})$/.test(text ?? "");

function parseRequestNote(text: string): RequestNote {
  const [number, progress = ""] = text.split(" ");
  const generation = Number(number);

  if (progress === "done") {
    return { generation };
  }

  return progress === "interrupted"
    ? { generation, isInterrupted: true }
    : { generation, invocation: progress };
}

const refusals: Readonly<Record<string, string>> = {
  usage: "the lease session was started with invalid arguments",
  cluster: "the machine belongs to another cluster",
  epoch: "the machine has seen a newer leader or a newer connection",
  superseded: "a newer connection has registered with the machine",
  tools: "the machine is missing tools that the lease session requires",
  lock: "another registration holds the machine's lock",
  write: "the machine cannot write to /run/flotilla",
  keep: "the machine cannot record its previous cluster in /etc/flotilla",
};

/** The machine has refused the session, because it obeys `cluster`. */
export class ForeignClusterError extends FlotillaError {
  readonly cluster: string;

  constructor(message: string, cluster: string, at: string) {
    super("session-cluster", message, {
      at,
      hint: "run flotillactl machine adopt MACHINE --from CLUSTER to adopt the machine and stop the other cluster's units on it",
    });
    this.cluster = cluster;
  }
}

/** "refused REASON DETAILS" as an error: "session-epoch", "session-cluster", "session-superseded" ... */
export function refusal(line: string, at: string): FlotillaError {
  const [, reason = "", details = ""] = /^refused ([a-z]+) ?(.*)$/.exec(line) ?? [];
  const meaning = refusals[reason];
  if (!meaning) {
    return new FlotillaError("session-refused", `the machine refused the lease session: ${line}`, { at });
  }

  const advice = reason === "epoch" ? "; if the members were restored from backups, reboot it" : "";
  const message = (details ? `${meaning} (${details})` : meaning) + advice;
  return reason === "cluster"
    ? new ForeignClusterError(message, details, at)
    : new FlotillaError(`session-${reason}`, message, { at });
}

export function malformedLine(line: string): FlotillaError {
  return new FlotillaError(
    "session-malformed",
    `unexpected output from the lease session: "${line.slice(0, 200)}"`,
  );
}
