import type { Leader } from "../core/leader/leader.ts";
import { dateUnits } from "../core/leader/machines/date-units.ts";
import { notLeader } from "../core/raft/proposals.ts";
import { attachUnitName } from "../features/volumes/options.ts";
import type { VolumeView } from "../features/volumes/routes/contract.ts";
import { viewVolume } from "../features/volumes/routes/view.ts";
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
import { seeUnit, unitNames } from "./views/unit-cache.ts";

/** How many characters of changes are kept for those who read slowly. Whoever needs older ones gets the whole picture again. */
const CHANGES_CHARS_MAX = 4 * 2 ** 20;

/** The cluster as this member knows it, as texts that all viewers share. */
export interface Picture {
  /**
   * Takes over what is new or different. With `isWhole`, whatever the message does not have is gone. An empty picture begins with
   * a whole one.
   */
  take(message: Omit<WatchMessage, "at">, isWhole?: boolean): void;
  has(part: Part, id: string): boolean;
  ids(part: Part): Iterable<string>;
  /** Grows with each change; 0: the picture is empty. */
  revision(): number;
  /** The messages that bring somebody from that revision to the present one. */
  since(revision: number): readonly (string | Buffer)[];
  onChange(listener: () => void): () => void;
  /** Forgets everything, because nobody looks. */
  clear(): void;
}

export function createPicture(clock: Pick<Clock, "wall">): Picture {
  const known = new Map(parts.map((part) => [part, new Map<string, string>()]));
  const textsOf = (part: Part) => known.get(part) ?? new Map<string, string>();
  const listeners = new Set<() => void>();
  let leader: string | null = null;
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
      if (revision === 0 && !isWhole) return;
      const pieces = isNewLeader ? [`"leader":${JSON.stringify(leader)}`] : [];
      const gone: string[] = [];
      for (const part of parts) {
        const texts = textsOf(part);
        const given = new Map(
          (message[part] ?? []).map((thing) => [idIn(part, thing), JSON.stringify(thing)]),
        );
        const news = [...given].filter(([id, text]) => texts.get(id) !== text);
        const left = [...(isWhole ? texts.keys() : (message.gone?.[part] ?? []))].filter(
          (id) => texts.has(id) && !given.has(id),
        );
        for (const [id, text] of news) texts.set(id, text);
        for (const id of left) texts.delete(id);
        if (news.length > 0) pieces.push(`"${part}":[${news.map(([, text]) => text).join(",")}]`);
        if (left.length > 0) gone.push(`"${part}":${JSON.stringify(left)}`);
      }
      if (gone.length > 0) pieces.push(`"gone":{${gone.join(",")}}`);
      // The first picture counts even if there is nothing in it yet: viewers wait for it.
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

const idIn = <Name extends Part>(part: Name, thing: Watched[Name]): string => idOf[part](thing);

/** Time slice before yielding to the event loop, in milliseconds: leases go first. */
const TURN_MS = 10;
/**
 * How long a new leader waits for a machine before its units count as unknown, in milliseconds. Until then viewers keep what the
 * leader before said: otherwise each change of leaders would change every unit twice.
 */
const CONNECTING_MS = 1_500;

/** What a leader sees of some units and machines. */
export interface Observation {
  readonly units: UnitView[];
  readonly machines: MachineView[];
  readonly volumes: VolumeView[];
  readonly gone: { readonly units: string[]; readonly machines: string[]; readonly volumes: string[] };
  /** What changes with the clock, such as a remaining time: it has to be looked at again soon. */
  readonly again: Set<string>;
  /** Whether something waits for machines that are still connecting. Its names are in `again`. */
  isEarly: boolean;
}

/** Names of changes are those of units, and `machine ID`: see Watchers. */
export const nameOfMachine = (id: string): string => `machine ${id}`;
const machineIn = (name: string): string | undefined => /^machine (.+)$/.exec(name)?.[1];

/** Looks at what has changed, and at the machines and volumes that depend on it. */
export function createLook(leading: Pick<Leading, "leader" | "consensus">, clock: Pick<Clock, "now">) {
  const { leader } = leading;
  const { state, catalog } = leader.view;
  const homes = new Map<string, string | undefined>();
  const mountOf = new Map<string, string>();
  const lookAtVolume = (name: string, sight: Observation): void => {
    const mount = state.units.has(name) ? catalog.get(name) : undefined;
    if (!mount) sight.gone.volumes.push(name);
    if (!mount?.volume || mount.isTemplate) return;
    if (mount.volume.driver) mountOf.set(attachUnitName(mount.volume.driver.volume), name);
    const view = viewVolume(leader, mount);
    sight.volumes.push(view);
    if (view.copies?.each.some(({ left }) => left !== null)) sight.again.add(name);
  };
  const lookAtUnit = (name: string, sight: Observation): void => {
    const view = seeUnit(leader, name);
    if (view) sight.units.push(view);
    else sight.gone.units.push(name);
    if (view?.pending || view?.movingTo) sight.again.add(name);
    lookAtVolume(name, sight);
    const mount = mountOf.get(name);
    if (mount !== undefined) lookAtVolume(mount, sight);
  };
  const lookAtMachine = (
    id: string,
    view: (id: string) => MachineView | undefined,
    sight: Observation,
  ): void => {
    const machine = view(id);
    if (!machine) return void sight.gone.machines.push(id);
    sight.machines.push(machine);
    if (machine.takeoverInMs !== null || machine.drain || machine.isRebooting)
      sight.again.add(nameOfMachine(id));
  };

  return async (names: Iterable<string>): Promise<Observation> => {
    const gone = { units: [], machines: [], volumes: [] };
    const sight: Observation = {
      units: [],
      machines: [],
      volumes: [],
      gone,
      again: new Set(),
      isEarly: false,
    };
    const early = connectingMachines(leader, clock.now());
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
        sight.again.add(name);
        sight.isEarly = true;
        continue;
      }
      const home = machineIn(name) ?? state.placements.get(name)?.machine;
      for (const id of [home, homes.get(name)]) if (id !== undefined) machines.add(id);
      if (machineIn(name) !== undefined) continue;
      homes.set(name, home);
      lookAtUnit(name, sight);
    }
    const viewMachine = machineViewer(leading);
    for (const id of machines) {
      const machine = state.machines.get(id);
      if (!early.has(id)) lookAtMachine(id, () => machine && viewMachine(machine), sight);
    }
    return sight;
  };
}

const connectingMachines = ({ controllers }: Leader, nowMs: number): ReadonlySet<string> =>
  new Set(
    [...controllers.values()]
      .filter(({ phase, keptSinceMs }) => phase === "connecting" && nowMs - keptSinceMs < CONNECTING_MS)
      .map(({ machine }) => machine),
  );

/** Changes within this time are sent together, in milliseconds. */
const TOGETHER_MS = 100;
/** Time between two looks at what changes with the clock, in milliseconds: remaining times, and how members keep up. */
const CLOCK_MS = 1_000;

/** How long viewers wait for the answers since when units are as they are, in milliseconds. Later ones are a change of their own. */
const DATING_MS = 300;

/** Keeps the picture as this leader sees the cluster, until its term ends or `signal` is aborted. */
export async function followLeader(
  leading: Leading,
  picture: Picture,
  clock: Clock,
  signal: AbortSignal,
): Promise<void> {
  const { leader, consensus } = leading;
  const everything = () => [
    ...[...unitNames(leader), ...picture.ids("units")],
    ...[...leader.view.state.machines.keys(), ...picture.ids("machines")].map(nameOfMachine),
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
  const look = createLook(leading, clock);
  try {
    while (!signal.aborted && !isOver) {
      const isFirst = picture.revision() === 0;
      const names = isFirst ? everything() : due;
      due = new Set();
      await Promise.race([dateUnits(leader, names), sleep(clock, DATING_MS)]);
      const { again, isEarly, ...sight } = await look(names);
      if (signal.aborted) return;
      for (const name of again) due.add(name);
      const members = viewMembers(leading).map(({ lag: _, ...member }) => member);
      if (!isFirst || !isEarly) picture.take({ leader: consensus.id, members, ...sight }, isFirst);
      await wake.next(clock, CLOCK_MS);
      await sleep(clock, TOGETHER_MS);
    }
  } finally {
    wake.end();
  }
}

/** Longest time between two heartbeats, in milliseconds. */
const HEARTBEAT_MS = 10_000;
/** How long a new viewer waits for a leader, in milliseconds: longer than an election. */
const FIRST_MS = 3_000;
/** Time until the next leader is looked for, in milliseconds. */
const AGAIN_MS = 100;
/** A long answer is sent in pieces, so that little waits for a client that reads slowly. */
const PIECE_BYTES = 64 * 1024;

export interface WatchOptions {
  readonly clock: Clock;
  /** The leader's side, if this member leads. */
  leading(): Leading | undefined;
  /** Passes on what the leader sends to those who watch it, until that ends. Rejects if no leader can be reached. */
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
  const picture = createPicture(clock);
  let viewers = 0;
  let over = new AbortController();

  const follow = async (signal: AbortSignal): Promise<void> => {
    while (!signal.aborted) {
      const here = leading();
      const reader = createEventReader();
      const read = (chunk: string): void => {
        if (signal.aborted) return;
        for (const { event, data } of reader.read(chunk)) picture.take(JSON.parse(data), event === "whole");
      };
      // Whatever ends it, viewers see that there is no leader, and the next try finds another one.
      await (here ? followLeader(here, picture, clock, signal) : watchLeader(read, signal)).catch(() => {});
      if (signal.aborted) return;
      picture.take({ leader: null });
      await sleep(clock, AGAIN_MS);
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
    picture.clear();
  };

  return {
    stream: async function* (isDirect, signal) {
      const isHere = () => !isDirect || leading() !== undefined;
      if (!isHere()) throw notLeader("");
      enter();
      const wake = createWake(picture.onChange, signal);
      try {
        const untilMs = clock.now() + FIRST_MS;
        while (picture.revision() === 0 && !signal.aborted) {
          if (clock.now() < untilMs) await wake.next(clock, untilMs - clock.now());
          else picture.take({ leader: null, ...agreed() }, true);
        }
        for (let seen = 0, beatMs = clock.now(); !signal.aborted && isHere(); ) {
          const messages = picture.since(seen);
          seen = picture.revision();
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
