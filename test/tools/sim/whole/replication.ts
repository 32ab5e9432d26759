import type { HookCall, HookReport } from "../../../../src/machine/data/primary-hook.ts";
import type { World } from "./world.ts";

/** A write, as the epoch of its primary and a number. */
type Write = `${number}.${number}`;

interface Disk {
  readonly id: string;
  promised: number;
  data: string;
  epoch: number;
  /** Undefined: there is no complete database. */
  log: Write[] | undefined;
}

/** What an instance loses when it stops. */
interface Server {
  readonly machine: string;
  role: "detached" | "standby" | "primary" | "rebuilding";
  source?: string;
  required: readonly string[];
  /** The order that is being carried out. */
  order?: { readonly call: HookCall; readonly doneMs: number };
}

/** A replicated database as docs/reference/primary-hook.md describes it, with a client that writes all the time. */
export interface Replication {
  /** Machines whose standby receives nothing for now. */
  readonly lagging: Set<string>;
  hook(machine: string, call: HookCall): HookReport | undefined;
  /** Empties the disk, or replaces it by a copy that lacks the last writes. */
  replaceDisk(machine: string, isCopy: boolean): void;
  primary(): string | undefined;
  /** Whether a primary acknowledges writes, and both standbys receive them. */
  isWhole(): boolean;
  isUsed(): boolean;
}

const TICK_MS = 100;

export function createReplication(
  world: Pick<World, "clock" | "random" | "cuts" | "judge" | "trace">,
): Replication {
  const { clock, random, cuts, judge, trace } = world;
  const disks = new Map<string, Disk>();
  const servers = new WeakMap<object, Server>();
  const lagging = new Set<string>();
  let acknowledged: readonly Write[] = [];
  let [serial, latestEpoch] = [0, 0];

  const newDisk = (): Disk => ({
    id: String(++serial).padStart(8, "0"),
    promised: 0,
    data: "",
    epoch: 0,
    log: undefined,
  });
  const diskOf = (machine: string) => disks.get(machine) ?? disks.set(machine, newDisk()).get(machine)!;
  const copies = () => judge.copies().filter(({ unit }) => unit.startsWith("db@"));
  const running = () =>
    copies().map((copy) => {
      if (!servers.has(copy)) servers.set(copy, { machine: copy.machine, role: "detached", required: [] });
      return servers.get(copy)!;
    });
  const serverOn = (machine: string | undefined) => running().find((server) => server.machine === machine);
  /** The primary that admits this disk in this epoch, if the network lets them talk. */
  const sourceOf = (machine: string, host: string | undefined, epoch: number) => {
    const source = serverOn(host);
    const isCut = cuts.has(machine, host ?? "") || cuts.has(host ?? "", machine);
    const admits = source?.role === "primary" && source.required.includes(diskOf(machine).id);
    return admits && !isCut && diskOf(source.machine).epoch === epoch ? source : undefined;
  };
  const streamsFrom = ({ machine, role, source }: Server) =>
    role === "standby" ? sourceOf(machine, source, diskOf(machine).epoch) : undefined;

  function receive(server: Server, source: Server) {
    const [own, { log: all = [], epoch }] = [diskOf(server.machine), diskOf(source.machine)];
    const log = own.log ?? [];
    if (log.at(-1) !== all[log.length - 1])
      return judge.object(`diverged: ${server.machine} follows without a rewind`);
    own.log = all.slice(0, log.length + Math.floor(random() * 8));
    if (own.log.length === log.length || !own.log.at(-1)?.startsWith(`${epoch}.`)) return;
    if (epoch < latestEpoch)
      judge.object(`two_writers: ${source.machine} acknowledges in epoch ${epoch} after ${latestEpoch}`);
    if (own.log.length > acknowledged.length) acknowledged = own.log;
  }
  function finish(server: Server, call: HookCall) {
    const disk = diskOf(server.machine);
    Object.assign(server, { role: "detached", order: undefined });
    if (call.verb === "init")
      return Object.assign(disk, { data: call.data, epoch: call.epoch, log: disk.log ?? [] });
    const source = call.verb === "follow" && sourceOf(server.machine, call.host, call.epoch);
    if (!source) return;
    Object.assign(disk, { data: call.data, epoch: call.epoch, log: [...diskOf(source.machine).log!] });
    Object.assign(server, { role: "standby", source: source.machine });
  }
  function tick() {
    for (const server of running()) {
      const [disk, source] = [diskOf(server.machine), streamsFrom(server)];
      if (server.role === "primary" && random() < 0.5) disk.log = [...disk.log!, `${disk.epoch}.${++serial}`];
      if (source && !lagging.has(server.machine)) receive(server, source);
      if (server.order && clock.now() >= server.order.doneMs) finish(server, server.order.call);
    }
    clock.after(TICK_MS, tick);
  }

  function promote(server: Server, disk: Disk, epoch: number) {
    trace(`${server.machine} is promoted in epoch ${epoch} with ${disk.log!.length} writes`);
    if (disk.log![acknowledged.length - 1] !== acknowledged.at(-1))
      judge.object(`lost_acks: ${server.machine} is promoted without ${acknowledged.at(-1)}`);
    const rival = copies().find((copy) => copy.isExclusive && servers.get(copy)?.role === "primary");
    if (rival) judge.object(`two_primaries: ${rival.machine} still runs as a primary under its lease`);
    server.role = "primary";
    disk.epoch = latestEpoch = epoch;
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
    if (call.verb === "promote" && isIdle && disk.log && disk.data === call.data)
      promote(server, disk, call.epoch);
    if ("disks" in call && server.role === "primary" && disk.epoch === call.epoch)
      server.required = call.disks;
    if (call.verb !== "follow" || !isIdle) return false;
    if (call.method === "rewind" && sourceOf(server.machine, call.host, call.epoch)) disk.log = undefined;
    if (call.method !== "stream") begin();
    else if (disk.log && server.role === "detached") {
      Object.assign(server, { role: "standby", source: call.host });
      disk.epoch = call.epoch;
    }
    return false;
  }
  const standbysOf = (primary: Server | undefined) =>
    running().filter((server) => primary && streamsFrom(server) === primary);
  const primary = () =>
    running().find(({ role, machine }) => role === "primary" && diskOf(machine).epoch === latestEpoch);

  return {
    lagging,
    hook: (machine, call) => {
      if (disks.size === 0) clock.after(TICK_MS, tick);
      const [server, disk] = [serverOn(machine), diskOf(machine)];
      if (!server) return undefined;
      const isMeant = call.verb !== "status" && call.disk === disk.id && call.epoch >= disk.promised;
      const isSealed = isMeant && obey(server, disk, call);
      const standbys = standbysOf(server).map(({ machine }) => diskOf(machine));
      const { id, promised, data, epoch, log } = disk;
      return {
        role: isSealed ? "sealed" : log || server.order ? server.role : "empty",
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
      const { data, epoch, log } = diskOf(machine);
      disks.set(machine, { ...newDisk(), ...(isCopy && { data, epoch, log: log?.slice(0, -10) }) });
    },
    primary: () => primary()?.machine,
    isWhole: () => standbysOf(primary()).length === 2,
    isUsed: () => disks.size > 0,
  };
}
