// The commands that change a machine's record, from its enrolment to its removal. Every member applies them. They form
// the state machine of `MachineStatus`: a machine that stops answering becomes `suspect`, and `lose` releases its units
// once the leader has a proof. A handler refuses a decision that the state has overtaken.
// ../leader/decisions/machine-loss.ts makes those decisions.

import { hooksOf } from "../feature.ts";
import { describeDevice, type FenceDevice } from "../lease/fence-device.ts";
import type { Proof } from "../lease/proof.ts";
import { type ApplyContext, decision, done, type PlacementRefs, refused, request } from "./command.ts";
import type { Silence } from "./events.ts";
import { arePlacementsCurrent, noteUnfencedCopy, placementsChanged, release } from "./placements.ts";
import { inForce } from "./replay.ts";
import {
  awaitNewMachine,
  endLaterCleanup,
  foreignLease,
  isAwaited,
  recordForLaterCleanup,
  removedMachineOfOldCluster,
  settleMachine,
} from "./restore.ts";
import { noteClusterReturn, noteMachineReturn } from "./returns.ts";
import type {
  Answer,
  Capacity,
  ClusterState,
  Enrolment,
  MachineNetwork,
  MachineRecord,
  MachineStatus,
} from "./state.ts";

export const machineCommands = {
  enrol: request(setMachine),
  "set-metadata": request(setMetadata),
  "set-network": request(setNetwork),
  "adopt-machine": request(adoptMachine),
  "begin-removal": request(beginRemoval),
  "cancel-removal": request(cancelRemoval),
  "evict-machine": decision(evictMachine),
  "remove-machine": request(removeMachine),
  "forget-machine": decision(forgetMachine),
  "machine-up": decision(machineUp),
  capacity: decision(setCapacity),
  "set-drained": request(setDrained, { format: ({ parallel }) => parallel !== undefined && 19 }),
  drain: decision(drain),
  suspect: decision(suspect),
  "cluster-returned": decision(noteClusterReturn),
  reached: decision(reached),
  lose: decision(lose),
  "set-fence": request(setFence),
  fence: decision(fence),
  "fence-ended": decision(fenceEnded),
  "confirm-dead": request(confirmDead),
};

interface Enrol {
  readonly machine: Enrolment;
  /**
   * An operator vouches that the machine no longer runs at its former address. Its units stay placed until a leader reaches
   * it. `confirm-dead` would release them, and a service would then fail over to an older copy although its own disk is intact.
   */
  readonly hasMoved?: true;
}

/** Enrols a machine, or updates a known one. Its boot id and status are preserved. */
function setMachine(ctx: ApplyContext, { machine, hasMoved }: Enrol): Answer {
  const known = ctx.state.machines.get(machine.id);
  const duplicate = [...ctx.state.machines.values()].find(
    (other) => other.id !== machine.id && other.address === machine.address && other.port === machine.port,
  );
  if (duplicate) {
    return refused(
      "address-taken",
      `${machine.address}:${machine.port} already belongs to machine ${duplicate.id}`,
    );
  }

  // Clones of one disk image share a machine-id. If they were treated as one machine, a live one could count as dead.
  const isElsewhere = known && (known.address !== machine.address || known.port !== machine.port);
  if (isElsewhere && (hasMoved ? isObeying(known) : !mayChangeAddress(ctx.state, known, machine))) {
    return refused(
      "machine-id-taken",
      `machine ${machine.id} is already enrolled at ${known.address}:${known.port}`,
    );
  }

  const record: MachineRecord & { machine?: MachineRecord } = {
    ...newMachineRecord(ctx.state, machine),
    ...ctx.state.leftLeases.get(machine.id),
    ...(known?.isDrainedForRemoval ? withoutRemoval(known) : known),
    isRemoving: false,
    ...machine,
    ...((machine.isWitness || known?.isWitness) && { isDrained: machine.isWitness ?? true }),
    ...metadataOf(machine.metadata, known?.dynamicMetadata ?? {}),
  };

  // Stored logs rely on the former record being copied along with the lease.
  if (inForce(ctx.state, "plain-enrolment")) delete record.machine;

  ctx.state.machines.set(machine.id, record);
  ctx.state.leftLeases.delete(machine.id);

  // A removed machine that had this address can no longer be reached there.
  for (const [id, { machine: left, ...lease }] of ctx.state.leftLeases) {
    if (left?.address === machine.address && left.port === machine.port) ctx.state.leftLeases.set(id, lease);
  }

  ctx.changes.machines.add(machine.id);
  if (!known) {
    awaitNewMachine(ctx.state, machine.id);
    ctx.tell({ kind: "enrolled", machine: machine.id, address: machine.address });
  }

  return done({ id: machine.id });
}

/** The new address may be that of a copy, whose boot would prove nothing. So no exclusive unit may be left (lease.md, rule 33). */
const mayChangeAddress = (state: ClusterState, known: MachineRecord, { id, hostKey }: Enrolment): boolean =>
  inForce(state, "changed-addresses") &&
  known.hostKey === hostKey &&
  !isObeying(known) &&
  !isAwaited(state, id) &&
  ![...state.placements.values()].some(({ machine, exclusive }) => machine === id && exclusive);

export const newMachineRecord = ({ lease }: ClusterState, enrolment: Enrolment): MachineRecord => ({
  status: "enrolled",
  statusReason: null,
  suspected: null,
  bootId: null,
  adoptedFrom: null,
  leaseInForce: lease,
  granted: null,
  fence: null,
  fencing: null,
  capacity: null,
  isDrained: false,
  isRemoving: false,
  ...enrolment,
  ...metadataOf(enrolment.metadata, {}),
});

/** Dynamic metadata overrides the metadata from the enrolment. */
const metadataOf = (
  enrolledMetadata: MachineRecord["metadata"],
  dynamicMetadata: MachineRecord["metadata"],
): Pick<MachineRecord, "metadata" | "enrolledMetadata" | "dynamicMetadata"> => ({
  metadata: { ...enrolledMetadata, ...dynamicMetadata },
  enrolledMetadata,
  dynamicMetadata,
});

/** One key of a machine's dynamic metadata, with its new value; null removes it. */
export interface MetadataChange {
  readonly machine: string;
  readonly key: string;
  readonly value: string | null;
}

/** Changes dynamic metadata, all or nothing. A removed key gets back its value from the enrolment. */
function setMetadata(ctx: ApplyContext, { changes }: { changes: readonly MetadataChange[] }): Answer {
  const unknown = changes.find(({ machine }) => !ctx.state.machines.has(machine));
  if (unknown) return refused("machine-not-found", `no such machine: ${unknown.machine}`);

  for (const { machine: id, key, value } of changes) {
    updateMachine(ctx, id, (machine) => {
      if ((machine.dynamicMetadata[key] ?? null) === value) return machine;

      const { [key]: _before, ...rest } = machine.dynamicMetadata;
      ctx.tell({ kind: "metadata", machine: id, key, value });

      const dynamic = value === null ? rest : { ...rest, [key]: value };
      return { ...machine, ...metadataOf(machine.enrolledMetadata, dynamic) };
    });
  }

  return done();
}

function setNetwork(ctx: ApplyContext, command: { machine: string; network: MachineNetwork }): Answer {
  return updateMachine(ctx, command.machine, ({ publicAddress: _address, mesh: _mesh, ...machine }) => ({
    ...machine,
    ...command.network,
  }));
}

/** Allows the leader to take the machine over from cluster `from`, and to stop the units that this cluster left running. */
function adoptMachine(ctx: ApplyContext, { machine: id, from }: { machine: string; from: string }): Answer {
  return updateMachine(ctx, id, (machine) => {
    ctx.tell({ kind: "adopted", machine: id, from });
    return { ...machine, adoptedFrom: from, granted: foreignLease };
  });
}

/** Whether the machine is at any step of a removal. */
export const isBeingRemoved = (machine: MachineRecord): boolean =>
  machine.isRemoving || machine.isDrainedForRemoval === true;

function beginRemoval(ctx: ApplyContext, { machine: id }: { machine: string }): Answer {
  if (isAwaited(ctx.state, id)) {
    return stillAwaited(ctx.state, id);
  }

  return updateMachine(ctx, id, (machine) => {
    if (!isBeingRemoved(machine)) {
      ctx.tell({ kind: "removing", machine: id });
    }

    return {
      ...machine,
      isDrained: true,
      isDrainedForRemoval: true,
      wasReachedInRemoval: isObeying(machine),
    };
  });
}

function cancelRemoval(ctx: ApplyContext, { machine: id }: { machine: string }): Answer {
  return updateMachine(ctx, id, (machine) => {
    ctx.tell({ kind: "undrained", machine: id });
    return withoutRemoval(machine);
  });
}

function withoutRemoval(machine: MachineRecord): MachineRecord {
  const {
    isDrainedForRemoval: _removal,
    wasReachedInRemoval: _reached,
    acceptsDataLoss: _consent,
    parallel: _parallel,
    ...rest
  } = machine;

  return { ...rest, isRemoving: false, isDrained: machine.isWitness === true };
}

/** Ends the drain of a removal. The decision is void if the machine's `status` has changed, because it may have returned. */
function evictMachine(ctx: ApplyContext, command: { machine: string; status: MachineStatus }): Answer {
  const known = ctx.state.machines.get(command.machine);
  if (!known?.isDrainedForRemoval || known.status !== command.status) {
    return refused("stale-decision", `machine ${command.machine} has changed since its drain ended`);
  }

  return updateMachine(ctx, known.id, (machine) => ({ ...machine, isRemoving: true }));
}

/** Evicts the units without a drain. Only stored logs contain this command. */
function removeMachine(ctx: ApplyContext, { machine: id }: { machine: string }): Answer {
  if (isAwaited(ctx.state, id)) return stillAwaited(ctx.state, id);

  return updateMachine(ctx, id, (machine) => {
    if (!machine.isRemoving) ctx.tell({ kind: "removing", machine: id });
    return { ...machine, isRemoving: true };
  });
}

/** Completes a removal, once nothing is placed on the machine. */
function forgetMachine(ctx: ApplyContext, { machine: id }: { machine: string }): Answer {
  const machine = ctx.state.machines.get(id);
  if (!machine?.isRemoving) return refused("machine-not-removing", `machine ${id} is not being removed`);
  if (isAwaited(ctx.state, id)) return stillAwaited(ctx.state, id);
  if ([...ctx.state.placements.values()].some((placement) => placement.machine === id)) {
    return refused("machine-not-empty", `units are still placed on machine ${id}`);
  }

  const { leaseInForce, granted, hold } = machine;
  const unfenced = inForce(ctx.state, "removed-machines") ? (ctx.state.loose.get(id) ?? []) : [];
  const kept =
    recordForLaterCleanup(ctx.state, machine) ?? (unfenced.length > 0 && { ...machine, fence: null });

  const left = kept ? { machine: kept } : {};

  // If it is enrolled again in the same boot, its last lease may still be in force.
  ctx.state.leftLeases.set(id, { leaseInForce, granted, ...(hold && { hold }), ...left });
  ctx.state.machines.delete(id);
  ctx.changes.machines.add(id);
  ctx.tell({ kind: "removed", machine: id, mayRun: unfenced });

  return done();
}

interface MachineUp extends Silence {
  readonly machine: string;
  readonly bootId: string;
  /** The machine is reachable again, but still shutting down. */
  readonly isLeaving?: true;
}

/** A leader has registered on the machine in this boot, which clears an earlier suspicion. */
function machineUp(ctx: ApplyContext, { machine: id, bootId, isLeaving, silentSince }: MachineUp): Answer {
  noteMachineReturn(ctx, id, bootId);
  return updateMachine(ctx, id, (machine) => {
    // An adoption is valid for one registration only. If the other cluster takes the machine back, it may keep it.
    const adoptedFrom = null;
    if (machine.status === "up" && machine.bootId === bootId && machine.adoptedFrom === null) return machine;

    const hasRebooted = machine.bootId !== null && machine.bootId !== bootId;

    // Only a change of a known boot id proves a reboot. A machine that was enrolled again may still be in the same boot.
    if (hasRebooted) ctx.state.loose.delete(id);
    if (!isLeaving) ctx.tell({ kind: "machine-up", machine: id, hasRebooted });

    const suspected = machine.bootId === bootId ? null : suspicionBeforeReboot(machine, ctx.at, silentSince);
    const status = isLeaving ? shuttingDown : ({ status: "up", statusReason: null } as const);

    // A machine that returns during its eviction is drained after all.
    const removal = machine.isDrainedForRemoval && { isRemoving: false, wasReachedInRemoval: true };
    return { ...machine, ...status, suspected, bootId, adoptedFrom, fencing: null, ...removal };
  });
}

/** A machine can reboot without having been suspect, for example if all members lose power with it. */
function suspicionBeforeReboot(
  { status, bootId, suspected }: MachineRecord,
  at: number,
  silentSince: number | undefined,
): MachineRecord["suspected"] {
  return status === "up" && bootId !== null && silentSince !== undefined
    ? { at, silentSince, bootId }
    : suspected;
}

/** The capacity is recorded for each boot, because a reboot may change it. */
function setCapacity(
  ctx: ApplyContext,
  { machine: id, bootId, capacity }: { machine: string; bootId: string; capacity: Capacity },
): Answer {
  return updateMachine(ctx, id, (machine) =>
    machine.bootId === bootId ? { ...machine, capacity } : machine,
  );
}

interface SetDrained {
  readonly machine: string;
  readonly isDrained: boolean;
  readonly acceptsDataLoss?: true;
  readonly parallel?: number;
}

/** Starts or ends a drain. A drain lasts until a user ends it, even across reboots. */
function setDrained(ctx: ApplyContext, command: SetDrained): Answer {
  const { machine: id, isDrained, acceptsDataLoss, parallel } = command;
  return updateMachine(ctx, id, ({ parallel: _earlier, ...rest }) => {
    const known = { ...rest, ...(parallel !== undefined && { parallel }) };
    const machine = known.acceptsDataLoss === acceptsDataLoss ? known : { ...known, acceptsDataLoss };
    if (machine.isDrained === isDrained) return machine;

    ctx.tell({ kind: isDrained ? "drained" : "undrained", machine: id });
    return { ...machine, isDrained };
  });
}

const shuttingDown = { status: "draining", statusReason: "shutting down" } as const;

/** The reason for which a machine is suspect after it announced a shutdown. */
const hasShutDown = "it has shut down";

/** Whether the machine was shutting down when a leader last reached it. */
export const isShuttingDown = ({ status, statusReason }: MachineRecord): boolean =>
  status === "draining" || statusReason === hasShutDown;

/** The machine is shutting down. Its units stop there, and start elsewhere as soon as each stop is confirmed. */
function drain(ctx: ApplyContext, { machine: id, bootId }: { machine: string; bootId: string }): Answer {
  return updateMachine(ctx, id, (machine) => {
    if (machine.status !== "up" || machine.bootId !== bootId) return machine;
    ctx.tell({ kind: "draining", machine: id });
    return { ...machine, ...shuttingDown };
  });
}

/** Stops all renewals of the machine's lease until the next `machine-up` (lease.md, rule 5). */
function suspect(ctx: ApplyContext, command: { machine: string; reason: string } & Silence): Answer {
  const { machine: id, reason, silentSince } = command;
  return updateMachine(ctx, id, (machine) => {
    if (!isObeying(machine)) return machine;

    const statusReason = machine.status === "draining" ? hasShutDown : reason;
    const silence = silentSince === undefined ? {} : { silentSince };
    ctx.tell({ kind: "suspect", machine: id, reason: statusReason, ...silence });

    const { bootId } = machine;
    const suspected = bootId === null ? null : { at: ctx.at, bootId, ...silence };
    return { ...machine, status: "suspect", statusReason, suspected };
  });
}

/** Records that other members reach a suspect machine, so perhaps only the leader's connection is broken. */
function reached(ctx: ApplyContext, { machine: id, by }: { machine: string; by: readonly string[] }): Answer {
  if (ctx.state.machines.get(id)?.status === "suspect") ctx.tell({ kind: "reached", machine: id, by });
  return done();
}

interface Lose {
  readonly held: PlacementRefs;
  readonly proof: Proof;
  /** Global units on the machine. They keep running, because only exclusive units end with the lease. */
  readonly globals?: readonly string[];
  /** Other units there wait for their FailoverDelay= or the end of a hold, so the machine stays suspect. */
  readonly isPartial?: true;
}

/** Releases the machine's units, given a proof that its lease has expired or that it is powered off. */
function lose(ctx: ApplyContext, { held: refs, proof, globals = [], isPartial }: Lose): Answer {
  const machine = ctx.state.machines.get(refs.machine);
  if (!machine) return refused("stale-decision", `machine ${refs.machine} no longer exists`);
  if (isObeying(machine)) return refused("stale-decision", `machine ${refs.machine} is ${machine.status}`);
  if (proof.kind === "fence-device" && machine.fencing === null) {
    return refused("stale-decision", `fencing of machine ${refs.machine} was not committed`);
  }

  if (proof.kind === "lease-bound" && ctx.state.maintenance) return inMaintenance;
  if (!arePlacementsCurrent(ctx.state, refs)) return placementsChanged(refs);

  if (machine.status !== "lost" && !isPartial) {
    ctx.state.machines.set(machine.id, { ...machine, status: "lost" });
    ctx.changes.machines.add(machine.id);
    ctx.tell({ kind: "lost", machine: machine.id, reason: machine.statusReason });
    for (const hooks of hooksOf("state")) hooks.machineLost?.(ctx, machine.id);
  }

  // Lease expiry stops only exclusive units. Every other proof shows that nothing runs on the machine.
  if (proof.kind !== "lease-bound") {
    ctx.state.loose.delete(machine.id);
  } else {
    const isNonExclusive = (unit: string) => ctx.state.placements.get(unit)?.exclusive === false;
    const units = refs.units.map(({ unit }) => unit).filter(isNonExclusive);
    for (const unit of [...units, ...globals]) noteUnfencedCopy(ctx, machine.id, unit);
  }

  return release(ctx, refs, proof);
}

const inMaintenance = refused("stale-decision", "fencing and failover are suspended in maintenance mode");

const stillAwaited = ({ restored }: ClusterState, id: string): Answer =>
  refused("machine-waits", `machine ${id} may still be running units of cluster ${restored?.from}`);

/** Whether the leader controls the machine and renews its lease. */
export const isObeying = ({ status }: MachineRecord): boolean => status === "up" || status === "draining";

function updateMachine(
  ctx: ApplyContext,
  id: string,
  next: (machine: MachineRecord) => MachineRecord,
): Answer {
  const machine = ctx.state.machines.get(id);
  if (!machine) return refused("machine-not-found", `no such machine: ${id}`);

  const changed = next(machine);
  if (changed === machine) return done();

  ctx.state.machines.set(id, changed);
  ctx.changes.machines.add(id);
  return done();
}

/** Sets the machine's fencing device; null removes it. */
function setFence(
  ctx: ApplyContext,
  { machine: id, device }: { machine: string; device: FenceDevice | null },
): Answer {
  return updateMachine(ctx, id, (machine) => {
    // Both come from one schema, so equal devices have equal text.
    if (JSON.stringify(machine.fence) === JSON.stringify(device)) return machine;
    ctx.tell({ kind: "fence-set", machine: id, device: device && describeDevice(device) });
    return { ...machine, fence: device };
  });
}

/** Records the intent to power off a suspect machine, before the device is used (lease.md, D). */
function fence(
  ctx: ApplyContext,
  { machine: id, bootId, device }: { machine: string; bootId: string; device: string },
): Answer {
  if (ctx.state.maintenance) return inMaintenance;

  const machine = ctx.state.machines.get(id);
  if (!machine || isObeying(machine) || machine.bootId !== bootId) {
    return refused("stale-decision", `machine ${id} is no longer suspect`);
  }

  return updateMachine(ctx, id, () => {
    ctx.tell({ kind: "fencing", machine: id, device });
    return { ...machine, fencing: device };
  });
}

/** Records the result of a fencing attempt that did not lead to a failover. */
function fenceEnded(
  ctx: ApplyContext,
  { machine: id, message }: { machine: string; message: string },
): Answer {
  return updateMachine(ctx, id, (machine) => {
    ctx.tell({ kind: "fence-ended", machine: id, reason: message });
    return machine.fencing === null ? machine : { ...machine, fencing: null };
  });
}

interface ConfirmDead {
  readonly machine: string;
  /** All placements on the machine. */
  readonly held: readonly PlacementRefs[];
  readonly operator: string;
  /** The time that remained until the lease bound, in milliseconds. */
  readonly earlyMs: number;
}

/**
 * An operator confirms that the machine is off. This releases all of its units, including those without a lease, and clears
 * the unfenced copies on a machine that was removed.
 */
function confirmDead(ctx: ApplyContext, command: ConfirmDead): Answer {
  const { machine: id, held: refs, operator, earlyMs } = command;
  const machine = ctx.state.machines.get(id);
  if (machine && isObeying(machine)) return refused("machine-alive", `machine ${id} is ${machine.status}`);
  if (!machine && !ctx.state.loose.has(id) && !removedMachineOfOldCluster(ctx.state, id)) {
    return refused("machine-not-found", `no such machine: ${id}`);
  }

  const placed = [...ctx.state.placements.values()].filter((placement) => placement.machine === id);
  const confirmed = refs.flatMap(({ units }) => units);
  if (placed.length !== confirmed.length || !refs.every((each) => arePlacementsCurrent(ctx.state, each))) {
    return refused("stale-decision", `the placements on machine ${id} have changed`);
  }

  ctx.tell({ kind: "confirmed-dead", machine: id, operator });
  for (const each of refs) {
    lose(ctx, {
      held: each,
      proof: { kind: "operator", machine: id, bootId: each.bootId, operator, earlyMs },
    });
  }

  const suspected = machine?.suspected ? { ...machine.suspected, isDead: true as const } : null;
  if (machine) updateMachine(ctx, id, (lost) => ({ ...lost, suspected }));
  ctx.state.loose.delete(id);
  endLaterCleanup(ctx, { machine: id, found: null });
  ctx.changes.machines.add(id);

  return settleMachine(ctx, id, "dead", []);
}
