// The replicated record of each synchronous volume: its two copies, which of them is the primary, and its phase. Every
// change names the epoch that it expects, so two machines can never both be allowed to write alone.
// decisions/transitions.ts explains the phases.

import { type ApplyContext, decision, done, refused, request } from "../../core/cluster/command.ts";
import type { Wording } from "../../core/cluster/events.ts";
import type { StateHooks } from "../../core/cluster/hooks.ts";
import { inForce } from "../../core/cluster/replay.ts";
import type { Answer, ClusterState } from "../../core/cluster/state.ts";
import { formatSize } from "../../core/unit/values.ts";
import { derivedNames } from "../datasets/options/data.ts";
import { type DatasetPaths, grantConsent, locationOf } from "../datasets/state/dataset.ts";

export interface Copy {
  readonly machine: string;
  readonly id: string;
  /** It has the writes until this time, in milliseconds since the epoch. Absent until it has been complete and fallen behind. */
  readonly staleSince?: number;
}

/** decisions/transitions.ts explains the phases. */
export type Phase = "creating" | "forced" | "alone" | "joining" | "mirrored";

export interface SyncVolume {
  readonly unit: string;
  /** Every change raises it, and a machine refuses the orders of earlier epochs. */
  readonly epoch: number;
  readonly phase: Phase;
  readonly primary: Copy;
  readonly secondary: Copy | null;
  /** Replaced copies, oldest first. They are deleted when there are two good copies again. */
  readonly retired: readonly Copy[];
  readonly access: "mounted" | "unmounted" | "down";
  /** Where the service's data are. While they are `moving` in or out, only the primary's machine has all of them. */
  readonly contents: "moving" | "inside" | "outside";
  /** The primary's disk or file system has failed, so the service must leave it. */
  readonly isFaulty: boolean;
  /** A primary's disk has failed since the copies were last equal. In `mirrored`, the service may have gone on with the other disk. */
  readonly hasDiskError?: boolean;
  /** The record comes from a snapshot or a disk, and an unreachable machine may have a later one. */
  readonly isUnconfirmed: boolean;
  /** The volume is nearly full, and cannot grow. */
  readonly isFull: boolean;
  readonly bytes: number;
  /** Determines the port and the device. */
  readonly number: number;
  readonly isEncrypted: boolean;
  /** The first half of the addresses inside the tunnel. Absent: 169.254. */
  readonly tunnelPrefix?: string;
  /** Authenticates and encrypts the link. No view, event or message shows it. */
  readonly secret: string;
}

declare module "../../core/cluster/state.ts" {
  interface ClusterState {
    /** By the name of the mount point, which a renamed service keeps. */
    readonly syncVolumes: Map<string, SyncVolume>;
  }
}

/** The machine on which a service, or a unit that reads or restores its data, may be running. */
export function homeOf({ placements }: ClusterState, unit: string): string | null {
  const { restore, backup } = derivedNames(unit);
  return (placements.get(unit) ?? placements.get(restore) ?? placements.get(backup))?.machine ?? null;
}

interface Change {
  readonly name: string;
  /** The epoch (0 without a record) and the service's machine on which the decision rests. */
  readonly expected: { readonly epoch: number; readonly home: string | null };
  readonly volume: SyncVolume;
  /** The layout of the dataset, if its data are inside the volume. */
  readonly paths?: DatasetPaths | undefined;
}

const placeOf = ({ machines }: ClusterState, { machine }: Copy): { machine: string; address: string } => ({
  machine,
  address: machines.get(machine)?.address ?? "",
});

const outdated = (name: string): Answer => refused("stale-decision", `the volume ${name} has changed`);

/** Of two decisions about one epoch only the first takes effect, so two machines are never both allowed to write alone. */
function change(ctx: ApplyContext, { name, expected, volume, paths }: Change): Answer {
  const { state } = ctx;
  const { unit } = volume;
  const before = state.syncVolumes.get(name);
  if ((before?.epoch ?? 0) !== expected.epoch || homeOf(state, unit) !== expected.home) return outdated(name);

  state.syncVolumes.set(name, volume);
  ctx.changes.units.add(unit);

  for (const [step, { machine }] of stepsBetween(before, volume)) {
    if (step === "set-aside" && !inForce(state, "restored-disks")) continue;
    ctx.tell({ kind: "sync-volume", unit, machine, step, bytes: volume.bytes });
  }

  if (volume.phase === "creating") return done();

  const { machine, address } = placeOf(state, volume.primary);
  const unused = { stay: 0, machine, address, isMarked: false, staleStay: null };
  const dataset = state.newestData.get(unit) ?? state.newestData.get(before?.unit ?? unit) ?? unused;
  if (before) state.newestData.delete(before.unit);

  // A former standby receives no more snapshots.
  const { copy: _copy, fallback: _fallback, ...kept } = { copy: undefined, fallback: undefined, ...dataset };

  // Data leave the volume on its primary, even if the service last ran elsewhere.
  const isLeaving = before?.contents === "inside" && volume.contents === "moving";
  state.newestData.set(
    unit,
    paths ? { ...kept, paths } : { ...dataset, ...(isLeaving && { machine, address }) },
  );

  return done();
}

/** Continues with a copy that may be stale; without one, a new volume is restored from the backup. */
function acceptLoss(
  ctx: ApplyContext,
  { name, epoch, volume }: { name: string; epoch: number; volume: SyncVolume | null },
): Answer {
  const { syncVolumes, newestData } = ctx.state;
  const before = syncVolumes.get(name);
  const dataset = newestData.get(before?.unit ?? "");
  if (before?.epoch !== epoch || !dataset) return outdated(name);

  const { unit } = before;
  if (volume) {
    syncVolumes.set(name, volume);

    // Otherwise the restore unit would set the stale data aside. Data that were moving may be absent, so their check stays.
    if (volume.contents === "inside") newestData.set(unit, { ...dataset, isMarked: false });
  } else {
    syncVolumes.delete(name);
    grantConsent(ctx, [unit]);
  }

  ctx.changes.units.add(unit);

  // The copy that is kept may be on the machine where the service last ran.
  const other = [before.primary, before.secondary].find((copy) => copy?.id !== volume?.primary.id);
  const place = other && inForce(ctx.state, "volume-disk-errors") && placeOf(ctx.state, other);
  ctx.tell({ kind: "data-loss-accepted", unit, latest: locationOf({ ...dataset, ...place }) });
  return done();
}

type Step = "degraded" | "rebuilding" | "mirrored" | "faulty" | "grown" | "full" | "set-aside";

function* stepsBetween(before: SyncVolume | undefined, after: SyncVolume): Iterable<[Step, Copy]> {
  if (!before || after.phase === "creating") return;

  const { phase, primary, secondary } = after;
  const isDropped = !secondary && !before.isUnconfirmed && after.retired.length === before.retired.length;
  if (isDropped && before.secondary) yield ["set-aside", before.secondary];
  if (before.phase === "mirrored" && phase === "alone") yield ["degraded", primary];

  if (secondary && phase === "alone" && secondary.id !== before.secondary?.id) {
    yield ["rebuilding", secondary];
  }

  if (secondary && phase === "mirrored" && before.phase !== phase) yield ["mirrored", secondary];
  if (after.isFaulty && !before.isFaulty) yield ["faulty", primary];
  if (after.bytes > before.bytes) yield ["grown", primary];
  if (after.isFull && !before.isFull) yield ["full", primary];
}

declare module "../../core/cluster/events.ts" {
  interface EventFields {
    "sync-volume": UnitOnMachine & { step: Step; bytes: number };
  }
}

const wording: Wording<"sync-volume"> = {
  "sync-volume": ({ unit, machine, step, bytes }) => {
    const predicates: Record<Step, string> = {
      degraded: `has only one good copy, on machine ${machine}`,
      rebuilding: `is being copied to machine ${machine}`,
      mirrored: `has a second good copy, on machine ${machine}`,
      faulty: `cannot be used on machine ${machine}, whose copy has failed`,
      "set-aside": `continues without its copy on machine ${machine}, because a disk has gone back in time; flotillactl data list shows the set-aside image`,
      grown: `grows to ${formatSize(bytes)}`,
      full: `is nearly full at ${formatSize(bytes)}, and cannot grow`,
    };

    return `the volume of ${unit} ${predicates[step]}`;
  },
};

const commands = {
  "sync-volume": decision(change),
  "accept-volume-loss": request(acceptLoss),
};

declare module "../../core/cluster/command.ts" {
  interface Commands extends Readonly<typeof commands> {}
}

export const hooks: StateHooks = {
  initial: () => ({ syncVolumes: new Map() }),
  commands,
  wording,
  datasetForgotten: ({ state: { syncVolumes } }, unit) => {
    for (const [name, volume] of syncVolumes) if (volume.unit === unit) syncVolumes.delete(name);
  },
  importMachine: ({ syncVolumes }, unit) =>
    [...syncVolumes.values()].find((one) => one.unit === unit && one.phase !== "creating")?.primary.machine,
  restored: ({ syncVolumes }) => ({
    syncVolumes: new Map(
      [...syncVolumes].map(([name, volume]) => [name, { ...volume, isUnconfirmed: true }]),
    ),
  }),
};
