// Machines run no agent. Instead, the leader starts a shell script over SSH, the session, and sends it one-line
// requests to renew the lease and to open or close gates. A machine obeys only one session at a time. This file is the
// leader's side of that protocol; ../lease/session.ts has the machine's.

import type { Duplex } from "node:stream";
import { type Clock, every } from "../../util/clock.ts";
import { FlotillaError } from "../../util/error.ts";
import type { ClockReading } from "../lease/bound.ts";
import type { DelayClass } from "../lease/paths.ts";
import {
  FOREIGN,
  type Inventory,
  malformedLine,
  parseInventory,
  RELOADED,
  type RequestNote,
  refusal,
  type StopNote,
} from "./probes/inventory.ts";
import { readLines } from "./ssh/channel.ts";
import {
  type CommandLifetime,
  closedByUs,
  createCommandLifetime,
  type Lifetime,
  type Patience,
  scaleTimeout,
  withDeadline,
} from "./ssh/lifetime.ts";

type Renewal = "ok" | "far" | "boot";

/** What a renewal grants beyond its deadline, in centiseconds. */
interface Extension {
  /** The delay of the default class. */
  readonly delayCs: number;
  /** The end of a maintenance on the machine's clock; 0: none. */
  readonly holdCs: number;
}

/** The registered session: while it is open, this connection is the only one that the machine obeys. */
export interface Session {
  readonly inventory: Inventory;
  readonly reading: ClockReading;
  /** Covers everything on the connection but renewals. */
  readonly commands: CommandLifetime;
  /** Pending until the machine answers or the connection ends. The caller sends one at a time. */
  renew(deadlineCs: number, extension?: Extension): Promise<Renewal>;
  /** The delay classes that renewals cover, besides the default one. */
  readonly classes: ReadonlySet<number>;
  addClass(delayS: number): Promise<void>;
  gate(unit: string, generation: number, where?: string, delayS?: DelayClass): Promise<void>;
  ungate(unit: string): Promise<void>;
  /** Notes on the machine that the unit is about to be started in this generation. */
  markStarting(unit: string, generation: number): Promise<void>;
  /** Notes on the machine that the unit was started in this generation. */
  markStarted(unit: string, generation: number): Promise<void>;
  /**
   * Notes on the machine how far a request has come. A full /run does not make this fail, because the unit must still be
   * stopped or restarted; the next leader may then repeat that.
   */
  noteRequest(unit: string, note: RequestNote): Promise<void>;
  /** Like `noteRequest`, this tolerates a full /run. The next leader then leaves the unit running. */
  noteLaterStop(unit: string, note: StopNote): Promise<void>;
  forget(unit: string): Promise<void>;
  /** Records what the unit will start outside its cgroup, before its gate opens: the words of outsideNote. */
  noteOutside(unit: string, words: string, delayS?: DelayClass): Promise<void>;
  /** Records that the unit has set something up outside its processes, unless there is a record. */
  noteSetup(unit: string, delayS?: DelayClass): Promise<void>;
  /** Whether everything recorded for the unit has ended. If so, the record is removed. After a SIGKILL, only login sessions and named containers in the slice can tell. */
  isGone(unit: string, wasKilled?: boolean): Promise<boolean>;
  /** Destroys the whole connection at once. Everything pending rejects with the reason. */
  close(reason?: FlotillaError): void;
}

/** The part of a session that renews the lease. Renewals begin before the other channels are open. */
export type Registration = Pick<Session, "inventory" | "reading" | "classes" | "renew" | "close">;

interface SessionOptions extends Patience {
  readonly at: string;
  readonly clock: Clock;
  readonly life: Lifetime;
  /** The stderr of the session's process. */
  readonly stderr: () => string;
}

interface SessionRequest {
  readonly line: string;
  readonly askedAtMs: number;
  resolve(answer: string): void;
  reject(error: FlotillaError): void;
}

/** The script waits up to 10 s for its lock and 5 s for each earlier connection to die. */
const registerLimitMs = 20_000;

/** A lease counts from a clock reading. If nothing else brings a new one, the session asks for it. */
const readingAgeMs = 1_000;
const inventoryLinesMax = 20_000;

/** How many requests may be unanswered. The machine takes a few milliseconds for each, and a renewal waits behind them. */
const unansweredMax = 8;

/** One for each unit that a machine may have. */
const waitingMax = inventoryLinesMax;

/** Runs the protocol of the session script on `channel`. Rejects with "session-..." or "timeout"; later faults end `life`. */
export async function openSession(channel: Duplex, options: SessionOptions): Promise<Session> {
  const { at, clock, life, stderr } = options;
  const unanswered: SessionRequest[] = [];
  const waiting: SessionRequest[] = [];
  const commands = createCommandLifetime(life);
  let reading: ClockReading = { machineCs: 0, receivedAtMs: 0 };

  const send = (request: SessionRequest) => {
    unanswered.push(request);
    channel.write(request.line);
  };

  const answer = (line: string) => {
    const [, word, now] = /^(ok|far|boot|bad) (\d{1,15})$/.exec(line) ?? [];
    const request = unanswered.shift();
    if (!word || !request) return life.end(malformedLine(line));

    reading = { machineCs: Number(now), receivedAtMs: clock.now(), askedAtMs: request.askedAtMs };
    request.resolve(word);

    const next = unanswered.length < unansweredMax && waiting.shift();
    if (next) send(next);
  };

  const ask = (...words: readonly (string | number)[]) =>
    new Promise<string>((resolve, reject) => {
      if (life.reason) throw life.reason;

      const request = { line: `${words.join(" ")}\n`, askedAtMs: clock.now(), resolve, reject };

      // A renewal bypasses the queue: behind the requests of a thousand units the lease would expire. Sending it early is safe.
      if (words[0] === "renew" || unanswered.length < unansweredMax) return send(request);
      if (waiting.length >= waitingMax) {
        throw new FlotillaError("session-busy", "too many pending lease session requests", { at });
      }

      waiting.push(request);
    });

  const order: typeof ask = (...words) =>
    commands.reason ? Promise.reject(commands.reason) : commands.during(ask(...words));

  const command = async (...words: readonly (string | number)[]) => {
    const word = await order(...words);
    if (word !== "ok") throw new FlotillaError("session-bad-request", `${words.join(" ")}: ${word}`, { at });
  };

  const ended = () => life.end(sessionEnded(at, stderr()));
  channel.on("error", ended).on("end", ended).on("close", ended);

  life.onEnd((reason) => {
    for (const request of [...unanswered.splice(0), ...waiting.splice(0)]) request.reject(reason);
  });

  const registering = register(channel, options, answer);
  const { inventory, ...first } = await withDeadline(registering, {
    clock,
    limitMs: scaleTimeout(registerLimitMs, options),
    what: "registering",
    at,
  });

  reading = first.reading;

  const refresh = () => {
    // Any pending answer will bring a reading.
    if (unanswered.length === 0 && clock.now() - reading.receivedAtMs >= readingAgeMs) {
      ask("clock").catch(() => {});
    }
  };

  life.onEnd(every(clock, readingAgeMs, refresh));
  const classes = new Set(inventory.classes.keys());
  return {
    inventory,
    get reading() {
      return reading;
    },
    commands,
    classes,
    addClass: async (delayS) => {
      await command("class", delayS);
      classes.add(delayS);
    },
    renew: async (deadlineCs, { delayCs, holdCs } = { delayCs: 0, holdCs: 0 }) => {
      const more = delayCs + holdCs > 0 ? [delayCs, holdCs] : [];
      const word = await ask("renew", inventory.bootId, deadlineCs, ...more);
      if (word === "ok" || word === "far" || word === "boot") return word;

      throw new FlotillaError("session-bad-request", `renew ${deadlineCs}: ${word}`, { at });
    },
    gate: (unit, generation, where, delayS) =>
      command(...inClass(delayS), "gate", unit, generation, ...(where === undefined ? [] : [where])),
    ungate: (unit) => command("ungate", unit),
    markStarting: (unit, generation) => command("starting", unit, generation),
    markStarted: (unit, generation) => command("started", unit, generation),
    noteRequest: async (unit, { generation, invocation, isInterrupted }) =>
      void (await order("request", unit, generation, invocation ?? (isInterrupted ? "interrupted" : "done"))),
    noteLaterStop: async (unit, { deferredStop = 0, users = [], isForeign, reloaded }) => {
      const facts = [...(isForeign ? [FOREIGN] : []), ...(reloaded ? [RELOADED + reloaded] : [])];
      await order("stop", unit, deferredStop, ...users, ...facts);
    },
    forget: (unit) => command("forget", unit),
    noteOutside: (unit, words, delayS) => command(...inClass(delayS), "outside", unit, words),
    noteSetup: (unit, delayS) => command(...inClass(delayS), "setup", unit),
    isGone: async (unit, wasKilled) => (await order("gone", unit, ...(wasKilled ? ["killed"] : []))) === "ok",
    close: (reason = closedByUs(at)) => life.end(reason),
  };
}

export const sessionEnded = (at: string, stderr: string): FlotillaError =>
  new FlotillaError("session-ended", `the lease session ended: ${stderr || "no error output"}`, { at });

const inClass = (delayS: DelayClass) => (delayS === undefined ? [] : ["in", delayS]);

/** Reads the inventory. Every later line is an answer. */
function register(
  channel: Duplex,
  { at, clock, life }: SessionOptions,
  answer: (line: string) => void,
): Promise<{ inventory: Inventory; reading: ClockReading }> {
  const lines: string[] = [];
  let receivedAtMs = 0;
  let isRegistered = false;

  return new Promise((resolve, reject) => {
    life.onEnd(reject);

    const receive = (line: string) => {
      if (life.reason) return;
      if (line.startsWith("refused")) return life.end(refusal(line, at));
      if (isRegistered) return answer(line);

      if (line !== "end") {
        if (lines.length === 0) receivedAtMs = clock.now();
        if (lines.push(line) > inventoryLinesMax) life.end(malformedLine("inventory too long"));
        return;
      }

      isRegistered = true;
      const parsed = parseInventory(lines);
      if (parsed instanceof FlotillaError) return life.end(parsed);

      resolve({ inventory: parsed.inventory, reading: { machineCs: parsed.machineCs, receivedAtMs } });
    };

    readLines(channel, receive, () => life.end(malformedLine("line too long")));
  });
}
