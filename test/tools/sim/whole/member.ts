import { electionSlowdown } from "../../../../src/core/lease/bound.ts";
import "../../../member-features.ts";
import { createReplica, type Replica } from "../../../../src/core/cluster/apply.ts";
import type { Envelope } from "../../../../src/core/cluster/command.ts";
import { emptyState, type MachineRecord, saveState } from "../../../../src/core/cluster/state.ts";
import { floorFormat, formats } from "../../../../src/core/format.ts";
import type { LeaseParameters } from "../../../../src/core/lease/bound.ts";
import { announce } from "../../../../src/core/raft/announcement.ts";
import type { Consensus } from "../../../../src/core/raft/consensus.ts";
import { foundMember } from "../../../../src/core/raft/log-file.ts";
import { openMember } from "../../../../src/core/raft/member.ts";
import { followLeadership, type Leadership } from "../../../../src/daemon/leadership.ts";
import type { BackupOperation } from "../../../../src/features/datasets/scripts/backup-commands.ts";
import { sleep } from "../../../../src/util/clock.ts";
import { FlotillaError } from "../../../../src/util/error.ts";
import {
  type Course,
  createLife,
  type Life,
  onCourse,
  type SuspendableClock,
  suspendable,
} from "../clock.ts";
import { createSimulatedDisk, type SimulatedDisk } from "../disk.ts";
import type { SimulatedConnection } from "../machine/connection.ts";
import { connectSimulated } from "../machine/link.ts";
import type { SimulatedMachine } from "../machine/machine.ts";
import { drawCourse, type TimeDaemon } from "../time-daemon.ts";
import { fenceFrom } from "./fencing.ts";
import type { History } from "./history.ts";
import { reachFrom } from "./reaching.ts";
import type { World } from "./world.ts";

export const clusterId = "simulated";

/** What runs of one member between two crashes. */
interface Running {
  readonly life: Life;
  /** The member's own clock, which differs from the world's. */
  readonly clock: SuspendableClock;
  readonly connections: Set<SimulatedConnection>;
  readonly replica: Replica;
  consensus?: Consensus;
  leadership?: Leadership;
}

export interface SimulatedMember {
  readonly id: string;
  readonly history: History;
  readonly disk: SimulatedDisk;
  readonly timeDaemon: TimeDaemon;
  readonly course: Course;
  running: Running | undefined;
  /** When its last process ended, by its wall clock. */
  endedBy?: number;
  /** Its next process understands no format above the floor. The one after that is upgraded. */
  isOutdated?: boolean;
  /** Removed, and stopped for good. */
  isGone: boolean;
}

export function createSimulatedMember(
  id: string,
  { timeDaemon, history }: Pick<SimulatedMember, "timeDaemon" | "history">,
  world: World,
): SimulatedMember {
  const { random, mutant } = world;
  const disk = createSimulatedDisk(random, { isLying: mutant === "no-fsync" });
  const course = drawCourse(timeDaemon, 1, world);
  return { id, history, disk, timeDaemon, course, running: undefined, isGone: false };
}

export const emptyCluster = (cluster: string, lease: LeaseParameters, format = formats.max): string =>
  saveState({ ...emptyState(lease), cluster, format });

export async function foundCluster(
  members: readonly SimulatedMember[],
  state: string,
  world: World,
): Promise<void> {
  const addresses = members.map(({ id }) => ({ id, address: id }));
  for (const { disk } of members) {
    await foundMember(disk.mount(createLife(world.clock)), { members: addresses, state });
  }
}

export async function startMember(
  member: SimulatedMember,
  machines: readonly SimulatedMachine[],
  world: World,
): Promise<void> {
  if (member.running || member.isGone) return;

  const { id, disk, course, history } = member;
  const clockRatePpm = member.timeDaemon.notedPpm;
  const { random, judge, trace, network } = world;
  const life = createLife(world.clock);
  const clock = suspendable(onCourse(life.clock, course, random() * 1e6));
  const understood = member.isOutdated ? { ...formats, max: floorFormat } : formats;
  const announced = announce({ formats: understood });
  member.isOutdated = false;

  const replica = history.watch(id, createReplica(clock, understood));
  const running: Running = { life, clock, connections: new Set(), replica };
  const loginsUsedAtMs = new Map<string, number>();

  member.running = running;
  trace(`${id} starts`);

  try {
    const consensus = await openMember({
      ...{ id, announced, clock, random, stateMachine: replica, compactBytes: 20_000 },
      slowdown: () => electionSlowdown(replica.state.lease),
      endedBy: member.endedBy,
      disk: disk.mount(life),
      transport: network.attach(id, life, announced),
      log: () => {},
      onFatal: (error) => judge.object(`${id} failed: ${error} ${String(error.cause)}`),
      onRemoved: () => {
        trace(`${id} learns that it was removed`);
        member.isGone = true;
        if (member.running === running) end(member, false, world);
      },
    });

    if (member.running !== running) return;

    running.consensus = consensus;
    running.leadership = followLeadership(
      {
        ...{ consensus: watched(consensus, replica, member, world), replica, clock, random, clockRatePpm },
        log: (severity, message, { machine, unit } = {}) => {
          const about = [machine, unit].filter((part) => part !== undefined).join(" ");
          trace(`${id} ${severity}: ${about} ${message}`);
        },
        connect: (machine, as) => {
          const target = machines.find((one) => one.id === machine.id);
          if (!target) throw new FlotillaError("machine-unreachable", `no machine ${machine.id}`);

          const caller = { id, life, clock, connections: running.connections, loginsUsedAtMs };
          const from = machine.adoptedFrom;

          const onRenewal = () => {
            const { status } = replica.state.machines.get(machine.id) ?? {};
            if (status === "suspect" || status === "lost") {
              judge.object(`${id} renews ${machine.id}, which is ${status}`);
            }
          };

          return connectSimulated(target, caller, { ...as, from, onRenewal }, world);
        },
        reach: reachFrom(id, machines, world),
        operate: fenceFrom(life, machines, world),
        backup: backupFrom(id, life, world),
      },
      unreachable,
      (reason) => judge.object(`${id} failed: ${reason} ${String(reason.cause)}`),
    );

    consensus.onRole((change) => {
      trace(`${id} ${change.role} of term ${change.term}, leader ${change.leader}`);
      history.elected(id, change);
    });
  } catch (error) {
    judge.object(`${id} did not start: ${error}`);
  }
}

/** Requests that look into machines are not simulated. */
const refuse = (): never => {
  throw new FlotillaError("not-simulated", "this request needs a real machine");
};

const unreachable = {
  status: refuse,
  journal: refuse,
  quadlet: refuse,
  findTraces: refuse,
  probe: refuse,
  enrolment: refuse,
  backup: refuse,
  transfer: refuse,
  survey: refuse,
};

/** What a leader asks about backups, over a connection of its own that may be lost meanwhile. */
const backupFrom =
  (id: string, { clock }: Life, { copies, net, random }: World) =>
  async (machine: MachineRecord, _by: string, deed: BackupOperation): Promise<string> => {
    await sleep(clock, random() * 3_000);
    if (net.isCut(id, machine.id) || net.isCut(machine.id, id)) {
      throw new FlotillaError("machine-unreachable", "the connection is lost", { at: machine.id });
    }

    return deed.do === "verify" ? `snapshot ${deed.snapshot} is good` : copies.list();
  };

/** As a leader uses it: clients that read ask for confirmations, too, and nothing depends on when. */
function watched(
  consensus: Consensus,
  replica: Replica,
  { id, history }: SimulatedMember,
  world: World,
): Consensus {
  const { mutant, hooks, clock, judge } = world;

  const confirm = (): ReturnType<Consensus["confirmLeadership"]> => {
    hooks.busy(id);
    const { role, term, commit } = consensus.status();
    if (mutant === "no-confirmation" && role === "leader") return Promise.resolve({ term, index: commit });

    const beganAtMs = clock.now();
    return consensus.confirmLeadership().then((confirmed) => {
      judge.confirmed(replica.state.cluster, confirmed.term, beganAtMs);
      return confirmed;
    });
  };

  return {
    ...consensus,
    confirmLeadership: confirm,
    propose: (data) => {
      history.proposed(id, replica.state.cluster, JSON.parse(data) as Envelope);
      hooks.busy(id);
      return consensus.propose(data);
    },
  };
}

export function pauseMember({ id, running }: SimulatedMember, forMs: number, { clock, trace }: World): void {
  if (!running) return;

  trace(`${id} is paused for ${Math.round(forMs)} ms`);
  running.life.freeze();

  clock.after(forMs, () => {
    trace(`${id} goes on`);
    running.life.thaw();
  });
}

/** As `pauseMember`, but the monotonic clock stands still. */
export function suspendMember(member: SimulatedMember, forMs: number, world: World): void {
  const { running } = member;
  if (!running) return;

  // Another pause may end first, and the clock must not go back once the member has read it.
  const beganMs = running.clock.now();
  running.life.freeze(() => running.clock.miss(running.clock.now() - beganMs));
  pauseMember(member, forMs, world);
}

/** The process dies; its kernel still delivers what it sent, unless the power is gone too. */
export function crashMember(member: SimulatedMember, world: World): void {
  const { running } = member;
  if (!running) return;

  const isPowerCut = world.random() < 0.4;
  world.trace(`${member.id} ${isPowerCut ? "loses its power" : "is killed"}`);

  if (isPowerCut) cutPowerOfMember(member, world);
  else end(member, false, world);
}

/** The member loses its unsynced writes, and nobody is told. */
export function cutPowerOfMember(member: SimulatedMember, world: World): void {
  member.disk.crash();
  end(member, true, world);
}

/** Told to stop, it hands over first. */
export async function stopMember(member: SimulatedMember, world: World): Promise<void> {
  const { trace, clock, random } = world;
  const { running } = member;
  if (!running?.consensus) return;

  trace(`${member.id} stops`);
  const { consensus, leadership } = running;

  const orderly = async () => {
    const { voters } = consensus.status();
    const leader = leadership?.leading()?.leader;

    // Alone it grants long leases before.
    if (leader && voters.length === 1) await leader.pause(5_000 + random() * 25_000).catch(() => {});
    if (leader && voters.length > 1) await leader.handOver().catch(() => {});
    leadership?.end();
    await consensus.close();
  };

  await Promise.race([orderly(), sleep(clock, stopMsMax)]);
  if (member.running === running) end(member, false, world);
}

/** flotillad's own limit. */
const stopMsMax = 2_000;

function end(member: SimulatedMember, isSilent: boolean, { network }: World): void {
  const { running } = member;
  if (running) member.endedBy = running.clock.wall();
  running?.life.end();
  if (!isSilent) network.hangUp(member.id);
  for (const connection of running?.connections ?? []) connection.drop(isSilent);
  member.running = undefined;
}
