import type { Command } from "../../../../src/core/cluster/command.ts";
import type { ClusterState } from "../../../../src/core/cluster/state.ts";
import type { Definition } from "../machine/definition.ts";
import { createTenures, type Tenure } from "./tenures.ts";

/** Something that runs: a process or a mount, or a timer or socket that waits. */
interface Copy {
  readonly unit: string;
  readonly machine: string;
  readonly bootId: string;
  /** Whom the machine obeyed when it was started. */
  readonly cluster: string | undefined;
  readonly kind: Definition["kind"];
  /** Bound to the lease when it was started. */
  readonly isExclusive: boolean;
  /** A device that it has mounted. */
  readonly device: string | undefined;
  /** An attachment means nothing any more once the lease is over: nothing can be mounted by it. Nor does its end. */
  readonly isInForce: () => boolean;
}

/** The leader that a connection belongs to. */
export interface Order {
  readonly cluster: string;
  readonly epoch: number;
  readonly seq: number;
}

/** Sees everything that happens on any machine, at the moment when it happens, and says what must not have. */
export interface Judge {
  readonly violations: string[];
  reboots: number;
  object(violation: string): void;
  began(
    machine: string,
    bootId: string,
    definition: Definition,
    generation: number | undefined,
    isInForce: () => boolean,
  ): void;
  ended(machine: string, bootId: string, unit: string): void;
  /** The volume that these units, or mounts of this device, stand on is taken from a machine by another one. */
  taken(names: readonly string[], from: string, by: string): void;
  /** A machine uses what another one has. */
  stole(machine: string, violation: string): void;
  copies(): readonly Copy[];
  /** As long as a machine stands still, and until its guards can have looked at the clock, nothing on it acts. */
  stands(machine: string, isStill: boolean): void;
  /** An operator has declared the machine off while nobody could reach it, so what runs there may run twice. */
  excuse(machine: string, isExcused: boolean): void;
  /** `from`: the cluster that the machine is taken from by that. */
  registered(machine: string, tenure: Tenure, as: Order, from: string | null): void;
  /** A cluster has a machine reboot. */
  sentDown(machine: string, bootId: string, cluster: string): void;
  /** The machine has no power any more. */
  off(machine: string): void;
  /** A quorum has confirmed the leader of this term, in a round that began then. */
  confirmed(cluster: string, term: number, beganAtMs: number): void;
  /** A leader's order takes effect on a machine. */
  stepped(machine: string, bootId: string, by: Order, what: string): void;
  /** A gate is opened on a machine, late or while its lease target is up. */
  opened(machine: string, unit: string, isLeaseActive: boolean): void;
  /** A machine has taken a new deadline. */
  renewed(machine: string, by: Order): void;
  /** What a cluster knows by now. */
  agreed(state: ClusterState): void;
  /** What a command of a cluster gives up must not be running any more, unless another has the machine by now. */
  checkFree(command: Command, cluster: string, when: "proposed" | "applied"): void;
}

/**
 * From the end of a standstill until the guards have killed what their clock says is over; and until what they cannot
 * unmount is gone with a reboot.
 */
const wakingMs = { process: 600, mount: 1_500, trigger: 0, target: 0, attachment: 600, detaching: 600 };

const ofVolume: readonly Definition["kind"][] = ["attachment", "detaching"];

/** Also objects as soon as a machine's lease or gates are not as its cluster counts on, before any harm is done. */
export function createJudge(now: () => number, trace: (text: string) => void): Judge {
  const violations: string[] = [];
  const copies = new Map<string, Copy>();
  const highest = new Map<string, Order>();
  const wokeAt = new Map<string, number>();
  const excused = new Set<string>();

  /** When each connection was registered, and when the last confirmation of each leader began. */
  const registeredAt = new Map<string, number>();
  const confirmedAt = new Map<string, number>();

  /** The boot in which each machine was told to reboot, until it is back. */
  const sentDown = new Map<string, { readonly bootId: string; readonly cluster: string }>();

  const object = (violation: string) => {
    trace(`VIOLATION ${violation}`);
    if (violations.length < 20) violations.push(`${now().toFixed(1)} ${violation}`);
  };

  const keyOf = (machine: string, bootId: string, unit: string) => `${machine} ${bootId} ${unit}`;

  /** Nothing lives in a timer or a socket. */
  const isActing = ({ machine, kind, isInForce }: Copy) =>
    kind !== "trigger" && (!ofVolume.includes(kind) || isInForce()) && isAwake(machine, wakingMs[kind]);

  const isAwake = (machine: string, sinceMs = wakingMs.process) =>
    !excused.has(machine) && now() >= (wokeAt.get(machine) ?? Number.NEGATIVE_INFINITY) + sinceMs;

  const checkAlone = (copy: Copy) => {
    if (!isActing(copy)) return; // Checked when it ends.

    for (const other of copies.values()) {
      if (!isActing(other)) continue;
      if (other.machine === copy.machine && other.bootId === copy.bootId) continue;

      // A restored state does not know what has become exclusive since it was saved.
      const isOurs = other.cluster === copy.cluster;
      const isAlone = isOurs ? other.isExclusive || copy.isExclusive : other.isExclusive && copy.isExclusive;
      if (other.unit === copy.unit && isAlone) {
        object(`two_writers: ${copy.unit} runs on ${copy.machine} and still runs on ${other.machine}`);
      } else if (copy.device !== undefined && other.device === copy.device) {
        object(`two_writers: ${copy.device} is mounted on ${copy.machine} and still on ${other.machine}`);
      }
    }
  };

  const ownerOf = (machine: string, bootId: string) => highest.get(`${machine} ${bootId}`)?.cluster;
  const tenures = createTenures({ now, object, isAwake, ownerOf });
  return {
    violations,
    reboots: 0,
    object,
    copies: () => [...copies.values()],
    stands: (machine, isStill) => {
      wokeAt.set(machine, isStill ? Number.POSITIVE_INFINITY : now());
    },
    excuse: (machine, isExcused) => {
      trace(`${machine} is ${isExcused ? "excused" : "no longer excused"}`);
      if (isExcused) {
        excused.add(machine);
      } else {
        excused.delete(machine);
      }
    },
    began: (machine, bootId, definition, generation, isInForce) => {
      const { name: unit, kind, mount, source } = definition;
      trace(`${machine}: ${unit} runs (${generation ?? "-"})`);

      const device = mount && !mount.isGlobal ? mount.what : undefined;
      const { cluster } = highest.get(`${machine} ${bootId}`) ?? {};
      const isExclusive = source.includes("=flotilla-lease");
      const copy = { unit, machine, bootId, cluster, kind, isExclusive, device, isInForce };

      checkAlone(copy);
      copies.set(keyOf(machine, bootId, unit), copy);
    },
    ended: (machine, bootId, unit) => {
      const copy = copies.get(keyOf(machine, bootId, unit));
      if (!copy) return;

      checkAlone(copy);
      copies.delete(keyOf(machine, bootId, unit));
      trace(`${machine}: ${unit} is gone`);
    },
    taken: (names, from, by) => {
      if (!isAwake(by)) return;

      for (const { unit, device = unit, machine, ...copy } of copies.values()) {
        if (machine === from && (names.includes(unit) || names.includes(device))) {
          if (isActing({ ...copy, unit, device, machine })) {
            object(`${by} takes from ${from} what ${unit} stands on`);
          }
        }
      }
    },
    stole: (machine, violation) => {
      if (isAwake(machine)) object(violation);
    },
    sentDown: (machine, bootId, cluster) => {
      trace(`${machine} is to reboot`);
      for (const [other, sent] of sentDown) {
        if (other !== machine && sent.cluster === cluster) {
          object(`${machine} reboots before ${other} is back from its reboot`);
        }
      }

      sentDown.set(machine, { bootId, cluster });
    },
    off: tenures.ended,
    opened: tenures.opened,
    agreed: (state) => {
      for (const [machine, { cluster }] of sentDown) {
        if (cluster === state.cluster && !state.machines.has(machine)) sentDown.delete(machine);
      }

      tenures.agreed(state);
    },
    renewed: (machine, { cluster, epoch }) =>
      tenures.renewed(machine, cluster, confirmedAt.get(`${cluster} ${epoch}`) ?? 0),
    registered: (machine, tenure, as, from) => {
      tenures.began(machine, tenure);
      if (sentDown.get(machine)?.bootId !== tenure.bootId) sentDown.delete(machine);
      trace(`${machine}: epoch ${as.epoch} of ${as.cluster} registers, ${as.seq}`);

      const place = `${machine} ${tenure.bootId}`;
      const top = highest.get(place);
      if (!top || top.cluster === from || !isBelow(as, top)) highest.set(place, as);
      registeredAt.set(`${place} ${as.cluster} ${as.epoch} ${as.seq}`, now());
    },
    confirmed: (cluster, term, beganAtMs) => {
      const leader = `${cluster} ${term}`;
      confirmedAt.set(leader, Math.max(confirmedAt.get(leader) ?? 0, beganAtMs));
    },
    stepped: (machine, bootId, by, what) => {
      const top = highest.get(`${machine} ${bootId}`);
      if (!what.startsWith("renew")) trace(`${machine}: ${what} (${by.cluster} ${by.epoch})`);

      const sinceMs = registeredAt.get(`${machine} ${bootId} ${by.cluster} ${by.epoch} ${by.seq}`) ?? 0;
      const isConfirmed = (confirmedAt.get(`${by.cluster} ${by.epoch}`) ?? -1) >= sinceMs;
      if (what !== "read" && !isConfirmed) {
        object(`${machine} obeys ${by.cluster} ${by.epoch}, unconfirmed since it registered there: ${what}`);
      }

      if (top && isBelow(by, top)) {
        object(
          `${machine} obeys ${by.cluster} ${by.epoch}.${by.seq} after ${top.cluster} ${top.epoch}.${top.seq}: ${what}`,
        );
      }
    },
    checkFree: (command, cluster, when) => {
      if (command.kind !== "release" && command.kind !== "lose" && command.kind !== "confirm-dead") return;

      const proof = command.kind === "confirm-dead" ? command.kind : command.proof.kind;
      for (const held of [command.held].flat()) {
        const { machine, bootId, units } = held;
        tenures.released(held, cluster, proof);

        for (const { unit } of units) {
          const copy = copies.get(keyOf(machine, bootId, unit));
          const owner = ownerOf(machine, bootId) ?? cluster;
          if (copy?.isExclusive && isActing(copy) && owner === cluster) {
            object(`${unit} still runs on ${machine} when its release is ${when} (${proof})`);
          }
        }
      }
    },
  };
}

/** A machine that another cluster has taken over obeys the former one no more. */
function isBelow(by: Order, top: Order): boolean {
  if (by.cluster !== top.cluster) return true;
  return by.epoch < top.epoch || (by.epoch === top.epoch && by.seq < top.seq);
}
