import type { HookCall, HookReport } from "../../../../src/features/replica-sets/scripts.ts";
import type { LogEnd } from "../../../../src/features/replica-sets/state/succession.ts";
import type { World } from "./world.ts";

/** Writes are compared by identity. */
interface Write {
  readonly epoch: number;
  readonly timeline: string;
}

interface Disk {
  readonly id: string;
  promised: number;
  data: string;
  epoch: number;
  /** Undefined: there is no complete database. */
  log: readonly Write[] | undefined;
  /** A number and a switch point. As in PostgreSQL, two promotions can take the same ones. */
  timeline: string;
  /** Standbys with fewer writes can no longer stream from this disk. */
  retainedFrom: number;
}

/** What an instance loses when it stops. */
interface Server {
  readonly machine: string;
  role: "detached" | "standby" | "primary" | "rebuilding";
  source?: string;
  required: readonly string[];
  /** The order that is being carried out. */
  order?: { readonly call: HookCall; readonly doneMs: number };
  /** Why the last rebuild failed. */
  problem?: string;
  /** Until then, it neither writes nor sends. */
  stall?: { readonly cause: Stall; readonly untilMs: number };
}

/** `hook`: the hook hangs with the server. */
export type Stall = "load" | "server" | "hook";

/** A replicated database as docs/reference/primary-hook.md describes it, with a client that writes all the time. */
export interface Replication {
  /** Machines whose standby receives nothing for now. */
  readonly lagging: Set<string>;
  /** Machines from which no standby can stream or copy for now. The members still reach them. */
  readonly unreachable: Set<string>;
  hook(machine: string, call: HookCall): HookReport | undefined;
  /** Empties the disk, or replaces it by a copy that lacks the last writes. */
  replaceDisk(machine: string, isCopy: boolean): void;
  /** Restores an earlier state of the disk that is behind `reached`, if there is one. */
  revertDisk(machine: string, reached: LogEnd): void;
  /** Promotes a standby, which then writes more than the primary. Unless `isNoticed`, only its timeline shows that. */
  promoteByHand(machine: string, isNoticed: boolean): void;
  /** A restart also ends the stall. */
  stall(machine: string, cause: Stall, forMs: number): void;
  /** Removes the log that standbys would need to catch up. */
  recycleLog(machine: string): void;
  /** Whether every disk has the data, and the last accident has been repaired. */
  isIntact(): boolean;
  rebuilds(): number;
  primary(): string | undefined;
  /** Whether a primary acknowledges writes, and both standbys receive them. */
  isWhole(): boolean;
  isUsed(): boolean;
}

const TICK_MS = 100;

const nextTimeline = ({ timeline, log = [] }: Disk): string =>
  `${Number.parseInt(timeline, 10) + 1}@${log.length}`;

/** A standby that was promoted by hand requires no standbys. */
const isPromoted = (server: Server | undefined): boolean =>
  server?.role === "primary" && server.required.length > 0;

function roleOf({ role }: Server, { log, data }: Disk, isSealed: boolean): HookReport["role"] {
  if (role === "primary" || role === "rebuilding") return role;
  if (!log) return "empty";
  return data === "" ? "foreign" : isSealed ? "sealed" : role;
}

const writeOn = ({ epoch, timeline }: Disk): Write => ({ epoch, timeline });

export function createReplication(
  world: Pick<World, "clock" | "random" | "cuts" | "judge" | "trace">,
): Replication {
  const { clock, random, cuts, judge, trace } = world;
  const disks = new Map<string, Disk>();
  const servers = new WeakMap<object, Server>();
  const [lagging, unreachable] = [new Set<string>(), new Set<string>()];
  const earlierStates: Disk[] = [];
  const timelines = new Set<string>();
  let [isUsed, isDamaged] = [false, false];
  let acknowledged: readonly Write[] = [];
  let [serial, latestEpoch] = [0, 0];

  const newDisk = (): Disk => ({
    id: String(++serial).padStart(8, "0"),
    promised: 0,
    data: "",
    epoch: 0,
    log: undefined,
    timeline: "0@0",
    retainedFrom: 0,
  });

  const diskOf = (machine: string) => disks.get(machine) ?? disks.set(machine, newDisk()).get(machine)!;
  const copies = () => judge.copies().filter(({ unit }) => unit.startsWith("db@"));

  const running = () =>
    copies().map((copy) => {
      if (!servers.has(copy)) servers.set(copy, { machine: copy.machine, role: "detached", required: [] });
      return servers.get(copy)!;
    });

  const serverOn = (machine: string | undefined) => running().find((server) => server.machine === machine);

  const stallOf = (server: Server | undefined) =>
    server?.stall && clock.now() < server.stall.untilMs ? server.stall.cause : undefined;

  /** The primary that admits this disk in this epoch, if the network lets them talk. */
  const sourceOf = (machine: string, host: string | undefined, epoch: number) => {
    const source = serverOn(host);
    const isCut =
      cuts.has(machine, host ?? "") || cuts.has(host ?? "", machine) || unreachable.has(host ?? "");
    const admits = source?.role === "primary" && source.required.includes(diskOf(machine).id);

    return admits && !isCut && diskOf(source.machine).epoch === epoch ? source : undefined;
  };

  const streamsFrom = ({ machine, role, source: host }: Server) => {
    const { epoch, log = [] } = diskOf(machine);
    const source = role === "standby" ? sourceOf(machine, host, epoch) : undefined;
    return source && log.length >= diskOf(source.machine).retainedFrom ? source : undefined;
  };

  const copySourceOf = ({ machine }: Server, call: HookCall) => {
    const source = call.verb === "follow" ? sourceOf(machine, call.host, call.epoch) : undefined;
    return [undefined, "load"].includes(stallOf(source)) ? source : undefined;
  };

  /** How many of the acknowledged writes a machine has. */
  const heldBy = (machine: string) =>
    diskOf(machine).log?.filter((write, index) => write === acknowledged[index]).length ?? 0;

  function receive(server: Server, source: Server) {
    const [own, { log: all = [], epoch }] = [diskOf(server.machine), diskOf(source.machine)];
    const log = own.log ?? [];
    if (log.at(-1) !== all[log.length - 1]) {
      return judge.object(`diverged: ${server.machine} follows without a rewind`);
    }

    own.log = all.slice(0, log.length + Math.floor(random() * 8));
    if (own.log.length === log.length) return;

    own.timeline = own.log.at(-1)!.timeline;
    if (own.log.at(-1)!.epoch !== epoch) return;

    if (epoch < latestEpoch) {
      judge.object(`two_writers: ${source.machine} acknowledges in epoch ${epoch} after ${latestEpoch}`);
    }

    if (own.log.length > acknowledged.length) acknowledged = own.log;
  }

  function finish(server: Server, call: HookCall) {
    const disk = diskOf(server.machine);
    Object.assign(server, { role: "detached", order: undefined });

    if (call.verb === "init") {
      return Object.assign(disk, { data: call.data, epoch: call.epoch, log: disk.log ?? [] });
    }

    const source = copySourceOf(server, call);
    if (!source) return Object.assign(server, { problem: "the primary cannot be reached" });

    const { log, timeline } = diskOf(source.machine);
    Object.assign(disk, { data: call.data, epoch: call.epoch, log, timeline, retainedFrom: 0 });
    Object.assign(server, { role: "standby", source: source.machine, problem: undefined });
  }

  /** A clone and a rewind destroy the data when they begin. */
  function overwrite({ machine }: Server, source: Server) {
    const other = [...disks.keys()].find((each) => each !== machine && each !== source.machine) ?? "";

    // The leader cannot know at once that a disk has lost writes.
    if (!isDamaged && heldBy(machine) > heldBy(other)) {
      judge.object(
        `last_copy: ${machine} is overwritten, and only the primary keeps write ${heldBy(machine)}`,
      );
    }

    diskOf(machine).log = undefined;
  }

  function tick() {
    for (const server of running()) {
      const [disk, source] = [diskOf(server.machine), streamsFrom(server)];
      if (stallOf(server)) continue;

      if (server.role === "primary" && random() < 0.5) disk.log = [...disk.log!, writeOn(disk)];
      if (source && !lagging.has(server.machine) && !stallOf(source)) receive(server, source);
      if (server.order && clock.now() >= server.order.doneMs) finish(server, server.order.call);
      if (disk.log && random() < 0.1) earlierStates.push({ ...disk });
    }

    if (isWhole()) isDamaged = false;
    clock.after(TICK_MS, tick);
  }

  function promote(server: Server, disk: Disk, epoch: number) {
    trace(`${server.machine} is promoted in epoch ${epoch} with ${disk.log!.length} writes`);
    if (disk.log![acknowledged.length - 1] !== acknowledged.at(-1)) {
      judge.object(`lost_acks: ${server.machine} is promoted without write ${acknowledged.length}`);
    }

    const rival = copies().find((copy) => copy.isExclusive && isPromoted(servers.get(copy)));
    if (rival) judge.object(`two_primaries: ${rival.machine} still runs as a primary under its lease`);
    server.role = "primary";
    disk.epoch = latestEpoch = epoch;
    disk.timeline = nextTimeline(disk);
    timelines.add(disk.timeline);
  }

  function obey(server: Server, disk: Disk, call: HookCall): boolean {
    const isNewEpoch = call.epoch > disk.promised;
    disk.promised = call.epoch;

    const isIdle = server.role === "detached" || server.role === "standby";

    const begin = () =>
      Object.assign(server, { role: "rebuilding", order: { call, doneMs: clock.now() + random() * 3_000 } });

    if (call.verb === "seal" && (isIdle || (server.order && isNewEpoch))) {
      Object.assign(server, { role: "detached", order: undefined });
      return disk.log !== undefined;
    }

    if (call.verb === "init" && isIdle && disk.data !== call.data) begin();
    if (call.verb === "promote" && isIdle && disk.log && disk.data === call.data) {
      promote(server, disk, call.epoch);
    }

    if ("disks" in call && server.role === "primary" && disk.epoch === call.epoch) {
      server.required = call.disks;
    }

    if (call.verb !== "follow" || !isIdle) return false;

    const source = copySourceOf(server, call);
    if (source && (call.method === "rewind" || call.method === "clone")) overwrite(server, source);

    if (call.method !== "stream") {
      begin();
    } else if (disk.log && server.role === "detached") {
      Object.assign(server, { role: "standby", source: call.host });
      disk.epoch = call.epoch;
    }

    return false;
  }

  const standbysOf = (primary: Server | undefined) =>
    running().filter((server) => primary && streamsFrom(server) === primary);

  const primary = () =>
    running().find((server) => isPromoted(server) && diskOf(server.machine).epoch === latestEpoch);

  const isWhole = () => standbysOf(primary()).length === 2 && !stallOf(primary());

  function blockedBy(server: Server): HookReport["blockedBy"] {
    const stall = stallOf(server);
    if (stall) return stall === "load" ? "load" : "server";

    const isAcknowledged = standbysOf(server).some(({ machine }) => !lagging.has(machine));
    return server.role === "primary" && !isAcknowledged ? "standbys" : undefined;
  }

  return {
    lagging,
    unreachable,
    hook: (machine, call) => {
      if (!isUsed) clock.after(TICK_MS, tick);
      isUsed = true;

      const [server, disk] = [serverOn(machine), diskOf(machine)];
      if (!server || stallOf(server) === "hook") return undefined;

      const isMeant = call.verb !== "status" && call.disk === disk.id && call.epoch >= disk.promised;
      const isSealed = isMeant && obey(server, disk, call);
      const standbys = standbysOf(server).map(({ machine }) => diskOf(machine));
      const { id, promised, data, epoch, log, timeline } = disk;

      return {
        role: roleOf(server, disk, isSealed),
        ...((isSealed || server.role === "primary") && { timeline }),
        blockedBy: blockedBy(server),
        problem: server.problem,
        ...{
          disk: id,
          promised,
          data,
          epoch,
          position: log?.length ?? 0,
          isIdle: true,
          required: [...server.required],
        },
        standbys: standbys.map(({ id, log = [] }) => ({ disk: id, position: log.length, isStreaming: true })),
      };
    },
    replaceDisk: (machine, isCopy) => {
      trace(`${machine} gets ${isCopy ? "an old copy of its disk" : "an empty disk"}`);
      const { data, epoch } = diskOf(machine);
      const log = diskOf(machine).log?.slice(0, -10);
      const timeline = log?.at(-1)?.timeline ?? "0@0";

      disks.set(machine, { ...newDisk(), ...(isCopy && { data, epoch, log, timeline }) });
      isDamaged = true;
    },
    revertDisk: (machine, reached) => {
      const states = earlierStates.filter(
        ({ id, epoch, log }) =>
          id === diskOf(machine).id && (epoch - reached.epoch || log!.length - reached.position) < 0,
      );

      const state = states.at(-1 - Math.floor(random() ** 3 * states.length));
      if (!state) return;

      trace(`${machine} is reverted to epoch ${state.epoch} with ${state.log!.length} writes`);
      disks.set(machine, { ...state });
      isDamaged = true;
    },
    promoteByHand: (machine, isNoticed) => {
      const [server, disk] = [serverOn(machine), diskOf(machine)];
      if (!disk.log || (server?.role !== "standby" && server?.role !== "detached")) return;

      trace(`operator: promotes ${machine} in epoch ${disk.epoch} with ${disk.log.length} writes`);
      disk.timeline = nextTimeline(disk);

      // Only the hook can notice a promotion that takes the timeline of a primary.
      if (isNoticed || timelines.has(disk.timeline)) disk.data = "";
      disk.log = [...disk.log, ...Array.from({ length: 100 }, () => writeOn(disk))];
      server.role = "primary";
      isDamaged = true;
    },
    stall: (machine, cause, forMs) => {
      const server = serverOn(machine);
      if (server?.role !== "primary") return;

      trace(`${machine} stalls for ${Math.round(forMs)} ms: ${cause}`);
      server.stall = { cause, untilMs: clock.now() + forMs };
    },
    recycleLog: (machine) => {
      const disk = diskOf(machine);
      disk.retainedFrom = disk.log?.length ?? 0;
      trace(`${machine} removes the log before write ${disk.retainedFrom}`);
    },
    isIntact: () => !isDamaged && [...disks.values()].every(({ log }) => log),
    rebuilds: () => running().filter(({ order }) => order).length,
    primary: () => primary()?.machine,
    isWhole,
    isUsed: () => isUsed,
  };
}
