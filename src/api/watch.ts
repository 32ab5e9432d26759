// The web UI and `flotillactl top` follow the cluster through GET /v1/watch, and many viewers must not slow the leader.
// The leader therefore observes the cluster once, and every other member relays a single stream from it. Each member
// keeps one serialized view, from which it sends a viewer the whole state and then only the changes. Start at
// `createWatch`.

import type { Leader } from "../core/leader/leader.ts";
import { setupWaitMsMax } from "../core/leader/machines/setup-queue.ts";
import { dateUnits } from "../core/leader/machines/state-times.ts";
import { notLeader } from "../core/raft/proposals.ts";
import { attachUnitName } from "../features/volumes/options.ts";
import type { VolumeView } from "../features/volumes/routes/contract.ts";
import { viewVolume } from "../features/volumes/routes/hooks.ts";
import { type Clock, sleep } from "../util/clock.ts";
import { createEventReader } from "./client/event-reader.ts";
import { idOf, type Part, parts, type Watched } from "./client/watched-cluster.ts";
import type { MachineView } from "./contract/machine.ts";
import type { UnitView } from "./contract/unit.ts";
import type { WatchMessage } from "./contract/watch.ts";
import { createWake } from "./routes/event-stream.ts";
import type { Leading } from "./routes/leading.ts";
import { machineViewer } from "./routes/machine.ts";
import { viewMembers } from "./routes/member.ts";
import { cachedUnitView, unitNames } from "./views/unit-cache.ts";

/** How many characters of changes are kept for slow readers. A reader that needs older changes gets the full state again. */
const CHANGES_CHARS_MAX = 4 * 2 ** 20;

/** The cluster as this member knows it, serialized once for all viewers. */
export interface SharedView {
  /** Applies a message. With `isWhole`, items that it lacks are removed. An empty view accepts only such a message. */
  take(message: Omit<WatchMessage, "at">, isWhole?: boolean): void;
  has(part: Part, id: string): boolean;
  ids(part: Part): Iterable<string>;
  /** Increases with each change; 0 while the view is empty. */
  revision(): number;
  /** The messages that bring a viewer from that revision to the current one. */
  since(revision: number): readonly (string | Buffer)[];
  /** Whether there has been no leader for longer than an election, so that exclusive units may have stopped. */
  isOutdated(): boolean;
  onChange(listener: () => void): () => void;
  /** Called when the last viewer has left. */
  clear(): void;
}

function createSharedView(clock: Pick<Clock, "wall" | "now">): SharedView {
  const known = new Map(parts.map((part) => [part, new Map<string, string>()]));
  const textsOf = (part: Part) => known.get(part) ?? new Map<string, string>();
  const listeners = new Set<() => void>();
  let leader: string | null = null;
  let leaderChangedMs = clock.now();
  let revision = 0;
  let changes: { readonly revision: number; readonly text: string }[] = [];
  let whole: { readonly revision: number; readonly text: Buffer } | undefined;

  const write = (event: string, pieces: readonly string[]): string =>
    `event: ${event}\ndata: {"at":${[clock.wall(), ...pieces].join(",")}}\n\n`;

  const writeWhole = (): Buffer => {
    const lists = parts.map((part) => `"${part}":[${[...textsOf(part).values()].join(",")}]`);
    return Buffer.from(write("whole", [`"leader":${JSON.stringify(leader)}`, ...lists]));
  };

  const keep = (text: string): void => {
    changes.push({ revision: ++revision, text });
    let chars = 0;
    const cut = changes.findLastIndex((change) => (chars += change.text.length) > CHANGES_CHARS_MAX);
    if (cut >= 0) changes = changes.slice(cut + 1);
    for (const listener of listeners) listener();
  };

  return {
    take: (message, isWhole = false) => {
      const isNewLeader = message.leader !== undefined && message.leader !== leader;
      if (message.leader !== undefined) leader = message.leader;
      if (isNewLeader) leaderChangedMs = clock.now();
      if (revision === 0 && !isWhole) return;

      const pieces = isNewLeader ? [`"leader":${JSON.stringify(leader)}`] : [];
      const gone: string[] = [];
      for (const part of parts) {
        const texts = textsOf(part);
        const given = new Map((message[part] ?? []).map((item) => [idIn(part, item), JSON.stringify(item)]));
        const changed = [...given].filter(([id, text]) => texts.get(id) !== text);

        const left = [...(isWhole ? texts.keys() : (message.gone?.[part] ?? []))].filter(
          (id) => texts.has(id) && !given.has(id),
        );

        for (const [id, text] of changed) texts.set(id, text);
        for (const id of left) texts.delete(id);
        if (changed.length > 0) pieces.push(`"${part}":[${changed.map(([, text]) => text).join(",")}]`);
        if (left.length > 0) gone.push(`"${part}":${JSON.stringify(left)}`);
      }

      if (gone.length > 0) pieces.push(`"gone":{${gone.join(",")}}`);

      // The first state counts even if it is empty, because viewers wait for it.
      if (pieces.length > 0 || revision === 0) keep(write("change", pieces));
    },
    has: (part, id) => textsOf(part).has(id),
    ids: (part) => textsOf(part).keys(),
    revision: () => revision,
    since: (from) => {
      const missed = changes.filter((change) => change.revision > from);
      if (from > 0 && missed.length === revision - from) return missed.map(({ text }) => text);

      if (whole?.revision !== revision) whole = { revision, text: writeWhole() };
      return [whole.text];
    },
    isOutdated: () => revision > 0 && leader === null && clock.now() - leaderChangedMs > LEADER_WAIT_MS,
    onChange: (listener) => {
      listeners.add(listener);
      return () => void listeners.delete(listener);
    },
    clear: () => {
      for (const texts of known.values()) texts.clear();
      changes = [];
      whole = undefined;
      leader = null;
      revision = 0;
    },
  };
}

const idIn = <Name extends Part>(part: Name, item: Watched[Name]): string => idOf[part](item);

/** Time slice before yielding to the event loop, in milliseconds: leases go first. */
const TURN_MS = 10;

/**
 * How long a new leader waits for a machine before it reports its units as unknown. Until then viewers keep the state from
 * the previous leader; otherwise each change of leader would change every unit twice.
 */
const CONNECTING_MS = 1_500;

/** What a leader sees of some units and machines. */
export interface Observation {
  readonly units: UnitView[];
  readonly machines: MachineView[];
  readonly volumes: VolumeView[];
  readonly gone: { readonly units: string[]; readonly machines: string[]; readonly volumes: string[] };
  /** The names whose views depend on the clock, such as by a remaining time, and must be observed again soon. */
  readonly again: Set<string>;
  /** Whether something waits for machines that are still connecting. Its names are in `again`. */
  isEarly: boolean;
}

/** A change is named after a unit, or `machine ID`; see Watchers. */
const nameOfMachine = (id: string): string => `machine ${id}`;
const machineIn = (name: string): string | undefined => /^machine (.+)$/.exec(name)?.[1];

/** Returns a function that observes the named items, and the machines and volumes that depend on them. */
function createObserver(
  leading: Pick<Leading, "leader" | "consensus">,
  clock: Pick<Clock, "now">,
  keepsOldStates: boolean,
) {
  const { leader } = leading;
  const { state, catalog } = leader.view;
  const lastMachines = new Map<string, string | undefined>();
  const mountOf = new Map<string, string>();

  const observeVolume = (name: string, observation: Observation): void => {
    const mount = state.units.has(name) ? catalog.get(name) : undefined;
    if (!mount) observation.gone.volumes.push(name);
    if (!mount?.volume || mount.isTemplate) return;

    if (mount.volume.driver) mountOf.set(attachUnitName(mount.volume.driver.volume), name);
    const view = viewVolume(leader, mount);
    observation.volumes.push(view);
    if (view.copies?.each.some(({ left }) => left !== null)) observation.again.add(name);
  };

  const observeUnit = (name: string, observation: Observation): void => {
    const view = cachedUnitView(leader, name);
    if (view) observation.units.push(view);
    else observation.gone.units.push(name);

    if (view?.pending || view?.movingTo) observation.again.add(name);
    observeVolume(name, observation);

    const mount = mountOf.get(name);
    if (mount !== undefined) observeVolume(mount, observation);
  };

  const observeMachine = (
    id: string,
    view: (id: string) => MachineView | undefined,
    observation: Observation,
  ): void => {
    const machine = view(id);
    if (!machine) return void observation.gone.machines.push(id);

    observation.machines.push(machine);
    if (machine.takeoverInMs !== null || machine.drain || machine.isRebooting) {
      observation.again.add(nameOfMachine(id));
    }
  };

  return async (names: Iterable<string>): Promise<Observation> => {
    const gone = { units: [], machines: [], volumes: [] };
    const observation: Observation = {
      units: [],
      machines: [],
      volumes: [],
      gone,
      again: new Set(),
      isEarly: false,
    };

    const early = keepsOldStates ? connectingMachines(leader, clock.now()) : new Set<string>();

    const isEarly = (name: string): boolean =>
      early.size > 0 &&
      (catalog.globals.has(name) || early.has(state.placements.get(name)?.machine ?? machineIn(name) ?? ""));

    const machines = new Set<string>();
    let beganMs = clock.now();
    for (const name of names) {
      if (clock.now() - beganMs > TURN_MS) {
        await new Promise(setImmediate);
        beganMs = clock.now();
      }

      if (isEarly(name)) {
        observation.again.add(name);
        observation.isEarly = true;
        continue;
      }

      const machineId = machineIn(name) ?? state.placements.get(name)?.machine;
      for (const id of [machineId, lastMachines.get(name)]) if (id !== undefined) machines.add(id);
      if (machineIn(name) !== undefined) continue;

      lastMachines.set(name, machineId);
      observeUnit(name, observation);
    }

    const viewMachine = machineViewer(leading);
    for (const id of machines) {
      const machine = state.machines.get(id);
      if (!early.has(id)) observeMachine(id, () => machine && viewMachine(machine), observation);
    }

    return observation;
  };
}

const connectingMachines = ({ controllers }: Leader, nowMs: number): ReadonlySet<string> =>
  new Set(
    [...controllers.values()]
      .filter(
        ({ phase, keptSinceMs }) =>
          phase === "connecting" && nowMs - keptSinceMs < CONNECTING_MS + setupWaitMsMax(controllers.size),
      )
      .map(({ machine }) => machine),
  );

/** Changes within this time are sent together, in milliseconds. */
const BATCH_MS = 100;

/** The interval at which remaining times and the progress of members are refreshed. */
const CLOCK_MS = 1_000;

/** How long an update waits for the times at which units entered their states. Later answers cause another update. */
const DATING_MS = 300;

/** Updates the shared view from this leader, until its term ends or `signal` is aborted. */
async function followLeader(
  leading: Leading,
  shared: SharedView,
  clock: Clock,
  signal: AbortSignal,
): Promise<void> {
  const { leader, consensus } = leading;

  const everything = () => [
    ...[...unitNames(leader), ...shared.ids("units")],
    ...[...leader.view.state.machines.keys(), ...shared.ids("machines")].map(nameOfMachine),
  ];

  let due = new Set(everything());
  let isOver = false;
  const wake = createWake((listener) => {
    const note = (names: readonly string[]) => {
      for (const name of names) due.add(name);
      listener();
    };

    const stops = [
      consensus.onMembers(() => note([...leader.view.state.machines.keys()].map(nameOfMachine))),
      leader.watchers.follow((touched) => {
        isOver ||= touched.length === 0;
        note(touched);
      }),
    ];

    return () => {
      for (const stop of stops) stop();
    };
  }, signal);

  const observe = createObserver(leading, clock, !shared.isOutdated());
  try {
    while (!signal.aborted && !isOver) {
      const isFirst = shared.revision() === 0;
      const names = isFirst ? everything() : due;
      due = new Set();
      await Promise.race([dateUnits(leader, names), sleep(clock, DATING_MS)]);

      const { again, isEarly, ...observation } = await observe(names);
      if (signal.aborted) return;

      for (const name of again) due.add(name);
      const members = viewMembers(leading).map(({ lag: _, ...member }) => member);

      // The list of members is complete, so any other is gone.
      const gone = { ...observation.gone, members: [...shared.ids("members")] };
      if (!isFirst || !isEarly) shared.take({ leader: consensus.id, members, ...observation, gone }, isFirst);
      await wake.next(clock, CLOCK_MS);
      await sleep(clock, BATCH_MS);
    }
  } finally {
    wake.end();
  }
}

/** Longest time between two heartbeats, in milliseconds. By them the web UI notices a dead member. */
const HEARTBEAT_MS = 2_000;

/** How long a new viewer waits for a leader, in milliseconds: longer than an election. */
const LEADER_WAIT_MS = 3_000;
const RETRY_MS = 100;

/** A long answer is sent in pieces, so that little waits for a client that reads slowly. */
const PIECE_BYTES = 64 * 1024;

export interface WatchOptions {
  readonly clock: Clock;
  /** Undefined unless this member is the leader. */
  leading(): Leading | undefined;
  /** Relays the leader's stream until it ends. Rejects if no leader can be reached. */
  watchLeader(write: (chunk: string) => void, signal: AbortSignal): Promise<void>;
  /** What this member knows without a leader. */
  agreed(): Pick<WatchMessage, "machines" | "units">;
}

/** Shows the cluster to any number of viewers. However many there are, this member watches the leader once. */
export interface Watch {
  /** Server-sent events, until `signal` is aborted. With `isDirect`, only while this member leads. */
  stream(isDirect: boolean, signal: AbortSignal): AsyncGenerator<string | Buffer>;
}

export function createWatch({ clock, leading, watchLeader, agreed }: WatchOptions): Watch {
  const shared = createSharedView(clock);
  let viewers = 0;
  let over = new AbortController();

  const follow = async (signal: AbortSignal): Promise<void> => {
    while (!signal.aborted) {
      const here = leading();
      const reader = createEventReader();

      const read = (chunk: string): void => {
        if (signal.aborted) return;
        for (const { event, data } of reader.read(chunk)) shared.take(JSON.parse(data), event === "whole");
      };

      // After any error, viewers see that there is no leader, and the next attempt finds the new one.
      await (here ? followLeader(here, shared, clock, signal) : watchLeader(read, signal)).catch(() => {});
      if (signal.aborted) return;

      shared.take({ leader: null });
      await sleep(clock, RETRY_MS);
    }
  };

  const enter = (): void => {
    if (viewers++ > 0) return;
    over = new AbortController();
    void follow(over.signal);
  };

  const leave = (): void => {
    if (--viewers > 0) return;
    over.abort();
    shared.clear();
  };

  return {
    stream: async function* (isDirect, signal) {
      const isHere = () => !isDirect || leading() !== undefined;
      if (!isHere()) throw notLeader("");

      enter();
      const wake = createWake(shared.onChange, signal);
      try {
        const untilMs = clock.now() + LEADER_WAIT_MS;
        while (shared.revision() === 0 && !signal.aborted) {
          if (clock.now() < untilMs) await wake.next(clock, untilMs - clock.now());
          else shared.take({ leader: null, ...agreed() }, true);
        }

        for (let seen = 0, beatMs = clock.now(); !signal.aborted && isHere();) {
          const messages = shared.since(seen);
          seen = shared.revision();
          for (const message of messages) yield* inPieces(message);
          await wake.next(clock, HEARTBEAT_MS - (clock.now() - beatMs));
          if (clock.now() - beatMs < HEARTBEAT_MS) continue;

          beatMs = clock.now();
          yield ": heartbeat\n\n";
        }
      } finally {
        wake.end();
        leave();
      }
    },
  };
}

function* inPieces(message: string | Buffer): Generator<string | Buffer> {
  if (typeof message === "string") return yield message;
  for (let at = 0; at < message.length; at += PIECE_BYTES) yield message.subarray(at, at + PIECE_BYTES);
}
