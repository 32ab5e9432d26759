import { storedForm } from "../../compat/earlier-wording.ts";
import {
  noteBackupFailed,
  noteLate,
  noteSaved,
  noteVerified,
} from "../../features/datasets/state/backups.ts";
import {
  acceptDataLoss,
  forgetDataset,
  noteCleaned,
  notePaths,
  noteRewound,
  noteWaiting,
  replaceStandby,
  setKeys,
} from "../../features/datasets/state/datasets.ts";
import { noteCopyPlace, noteData } from "../../features/datasets/state/newest-data.ts";
import { noteHealth } from "../../features/health/state/health.ts";
import {
  cancelReboots,
  giveTurn,
  noteReboot,
  startReboots,
  stopReboots,
} from "../../features/maintenance/state/reboots.ts";
import { forgetReplicaSet, replicaSetHandlers } from "../../features/replica-sets/state/replica-sets.ts";
import { advanceRollout, beginRollout } from "../../features/rollouts/state/rollout-commands.ts";
import { endTrial } from "../../features/rollouts/state/trial.ts";
import { noteCopies } from "../../features/volumes/state/copies.ts";
import { noteStorage } from "../../features/volumes/state/storages.ts";
import {
  beginDetachment,
  endDetachment,
  noteStep,
  releaseVolume,
} from "../../features/volumes/state/volumes.ts";
import { FlotillaError } from "../../util/error.ts";
import { pauseMaxMs } from "../lease/bound.ts";
import { type ApplyContext, type Changes, done, refused } from "./apply-context.ts";
import type { Command, CommandOf, Envelope } from "./command.ts";
import { refuseTooNew } from "./envelope.ts";
import { record } from "./event.ts";
import { noteDone, noteFailure } from "./failures.ts";
import { acknowledgeHold, expireMaintenance, grantHold, setMaintenance } from "./holds.ts";
import {
  adoptMachine,
  confirmDead,
  drain,
  fence,
  fenceEnded,
  forgetMachine,
  isObeying,
  lose,
  machineUp,
  reached,
  removeMachine,
  setCapacity,
  setDrained,
  setFence,
  setMachine,
  setMetadata,
  suspect,
} from "./machines.ts";
import { noteKeys, revokeMember } from "./member-keys.ts";
import { keepHere, move, place, releaseStopped, renewGeneration } from "./placements.ts";
import { accountFor } from "./restored-machines.ts";
import type { Answer, ClusterState } from "./state.ts";
import { noteStamp } from "./timers.ts";
import { createToken, revokeToken } from "./token.ts";
import { forgetUnfencedCopy } from "./unfenced-copies.ts";
import { destroy, setDesired, submit } from "./units.ts";

/** How many answers are kept for clients that retry. */
const ANSWERS_MAX = 1000;

/**
 * Applies one log entry to `state`, in place: the same entries give the same state on every member. It checks again
 * everything that safety depends on, whatever the proposer believed.
 */
export function apply(
  state: ClusterState,
  entry: { readonly index: number; readonly term: number },
  { epoch, at, key, command }: Envelope,
): { answer: Answer; changes: Changes } {
  const handler = handlers[command.kind] as Apply<Command["kind"]> | undefined;
  if (!handler)
    throw new FlotillaError("entry-unknown", `the Raft log contains the unknown command ${command.kind}`);
  const changes: Changes = { units: new Set(), machines: new Set(), isLease: false, proofs: [] };
  const earlier = key === undefined ? undefined : state.answers.get(key);
  if (earlier) return { answer: earlier, changes };
  // The retry may succeed under another leader, so this answer must not be remembered.
  if (epoch !== entry.term)
    return {
      answer: refused("leadership-lost", "the leader changed before the request was committed"),
      changes,
    };

  const tell: ApplyContext["tell"] = (event) =>
    record(state, storedForm(state, { index: entry.index, at, ...event }));
  const answer =
    refuseTooNew(state, command) ?? handler({ state, changes, at, term: entry.term, tell }, command);
  if (key !== undefined) remember(state, key, answer);
  return { answer, changes };
}

type Apply<Kind extends Command["kind"]> = (ctx: ApplyContext, command: CommandOf<Kind>) => Answer;

/** What each command does. */
const handlers: { readonly [Kind in Command["kind"]]: Apply<Kind> } = {
  found,
  submit,
  "set-desired": setDesired,
  destroy,
  move,
  stay: keepHere,
  enrol: (ctx, { machine }) => setMachine(ctx, machine),
  "set-metadata": (ctx, { changes }) => setMetadata(ctx, changes),
  "create-token": (ctx, { token }) => createToken(ctx, token),
  "revoke-token": (ctx, { name }) => revokeToken(ctx, name),
  "member-keys": (ctx, { member, keys }) => noteKeys(ctx, member, keys),
  "revoke-member": (ctx, { member }) => revokeMember(ctx, member),
  "adopt-machine": (ctx, { machine, from }) => adoptMachine(ctx, machine, from),
  "remove-machine": (ctx, { machine }) => removeMachine(ctx, machine),
  "set-drained": setDrained,
  "confirm-dead": confirmDead,
  caught: (ctx, { machine, bootId, unit }) => forgetUnfencedCopy(ctx, machine, bootId, unit),
  "forget-machine": (ctx, { machine }) => forgetMachine(ctx, machine),
  "machine-up": machineUp,
  drain: (ctx, { machine, bootId }) => drain(ctx, machine, bootId),
  capacity: (ctx, { machine, bootId, capacity }) => setCapacity(ctx, machine, bootId, capacity),
  suspect: (ctx, { machine, reason }) => suspect(ctx, machine, reason),
  reached: (ctx, { machine, by }) => reached(ctx, machine, by),
  "hand-over": handOver,
  "set-fence": (ctx, { machine, device }) => setFence(ctx, machine, device),
  fence: (ctx, { machine, bootId, device }) => fence(ctx, machine, bootId, device),
  "fence-ended": (ctx, { machine, message }) => fenceEnded(ctx, machine, message),
  lose,
  place,
  "renew-generation": (ctx, { held, reason }) => renewGeneration(ctx, held, reason),
  done: noteDone,
  "timer-stamp": noteStamp,
  failed: noteFailure,
  "end-trial": endTrial,
  health: noteHealth,
  saved: noteSaved,
  "backup-late": noteLate,
  verified: noteVerified,
  "newest-data": noteData,
  "copy-place": noteCopyPlace,
  "accept-data-loss": acceptDataLoss,
  "forget-dataset": (ctx, order) =>
    ctx.state.replicaSets.has(order.unit) ? forgetReplicaSet(ctx, order.unit) : forgetDataset(ctx, order),
  "dataset-paths": notePaths,
  "replication-keys": setKeys,
  "data-rewound": noteRewound,
  "data-waiting": noteWaiting,
  "data-cleaned": noteCleaned,
  "replace-standby": replaceStandby,
  "backup-failed": noteBackupFailed,
  release: releaseStopped,
  pause: (ctx, { termMs }) => pause(ctx, termMs),
  account: accountFor,
  "set-lease": (ctx, { lease }) => setLease(ctx, lease),
  "lease-acknowledged": (ctx, { machine, lease }) => acknowledgeLease(ctx, machine, lease),
  "raise-format": (ctx, { to }) => raiseFormat(ctx, to),
  "volume-step": noteStep,
  "volume-detaching": beginDetachment,
  "volume-detached": endDetachment,
  "release-volume": releaseVolume,
  copies: noteCopies,
  storage: noteStorage,
  reboot: startReboots,
  "cancel-reboots": cancelReboots,
  "reboot-turn": giveTurn,
  "reboot-over": noteReboot,
  "reboots-stopped": stopReboots,
  maintenance: setMaintenance,
  "maintenance-over": expireMaintenance,
  hold: grantHold,
  "hold-acknowledged": acknowledgeHold,
  "rollout-begin": beginRollout,
  "rollout-advance": advanceRollout,
  ...replicaSetHandlers,
};

function found(ctx: ApplyContext, { cluster, lease }: CommandOf<"found">): Answer {
  if (ctx.state.cluster !== "")
    return refused("cluster-exists", `cluster ${ctx.state.cluster} already exists`);
  ctx.state.cluster = cluster;
  ctx.state.lease = lease;
  ctx.tell({ kind: "founded", cluster });
  return done();
}

function handOver(ctx: ApplyContext, { to, gains }: CommandOf<"hand-over">): Answer {
  ctx.tell({ kind: "hand-over", to, gains });
  return done();
}

function raiseFormat(ctx: ApplyContext, to: number): Answer {
  if (to <= ctx.state.format) return done();
  ctx.state.format = to;
  // Machines can now be asked for what only the new format records.
  for (const id of ctx.state.machines.keys()) ctx.changes.machines.add(id);
  ctx.tell({ kind: "format", format: to });
  return done();
}

/** Each machine counts with the larger of both values until it has acknowledged the new lease (lease.md, rule 17). */
function setLease(ctx: ApplyContext, lease: ClusterState["lease"]): Answer {
  ctx.state.lease = lease;
  ctx.changes.isLease = true;
  for (const machine of ctx.state.machines.values()) {
    const leaseInForce = largest(machine.leaseInForce, lease);
    ctx.state.machines.set(machine.id, { ...machine, leaseInForce });
  }
  for (const [id, left] of ctx.state.leftLeases)
    ctx.state.leftLeases.set(id, { ...left, leaseInForce: largest(left.leaseInForce, lease) });
  ctx.tell({ kind: "lease", lease });
  return done();
}

function acknowledgeLease(ctx: ApplyContext, id: string, lease: ClusterState["lease"]): Answer {
  const machine = ctx.state.machines.get(id);
  if (!machine || JSON.stringify(lease) !== JSON.stringify(ctx.state.lease)) return done();
  const { granted } = machine;
  const isOver = granted !== null && granted.epoch < ctx.term;
  ctx.state.machines.set(id, { ...machine, leaseInForce: lease, granted: isOver ? null : granted });
  return done();
}

/** From now on every machine whose lease is renewed may have got this longer one. */
function pause(ctx: ApplyContext, termMs: number): Answer {
  if (!(termMs > 0 && termMs <= pauseMaxMs))
    return refused("pause-invalid", `a pause cannot exceed ${pauseMaxMs} ms`);
  for (const machine of ctx.state.machines.values()) {
    if (!isObeying(machine)) continue;
    const { granted } = machine;
    const longest = Math.max(termMs, granted?.termMs ?? 0);
    const isForeign = granted?.isForeign ?? false;
    ctx.state.machines.set(machine.id, {
      ...machine,
      granted: { termMs: longest, epoch: ctx.term, isForeign },
    });
  }
  ctx.tell({ kind: "pause", termMs });
  return done();
}

function largest(a: ClusterState["lease"], b: ClusterState["lease"]): ClusterState["lease"] {
  const max = (key: keyof typeof a): number => Math.max(a[key] ?? 0, b[key] ?? 0);
  return Object.fromEntries(
    (Object.keys({ ...a, ...b }) as (keyof typeof a)[]).map((key) => [key, max(key)]),
  ) as never;
}

function remember(state: ClusterState, key: string, answer: Answer): void {
  state.answers.set(key, answer);
  for (const oldest of state.answers.keys()) {
    if (state.answers.size <= ANSWERS_MAX) return;
    state.answers.delete(oldest);
  }
}
