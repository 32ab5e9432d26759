// The state machine of a synchronous volume. Every transition is committed before a machine acts on it.
//
//   phase     good copies  the primary, without its peer   next
//   creating  none         is not in use yet               alone, once it is formatted
//   alone     primary      writes                          joining, when the secondary has caught up
//   joining   primary      suspends writes                 mirrored, if the secondary is still current; otherwise alone
//   mirrored  both         suspends writes                 alone, when the link breaks; the roles may be swapped
//   forced    by consent   is promoted although stale      alone, once it is mounted
//
// The safety rules:
//   1. Only `alone` and `forced` let the primary write without its peer.
//   2. The secondary counts as good only after the primary has confirmed, in `joining`, that it has lost that permission.
//   3. The roles are swapped only in `mirrored`, and only when the service has left the primary.
//   4. A primary goes on alone only if its disk is `current`. After a reboot or a disk error it may lack writes of its peer.
//   5. A report counts only in the epoch of its order.
//   6. A reachable primary unmounts before a swap, so that a planned move also keeps the writes that were not synced.

import type { Copy, Phase, SyncVolume } from "../state.ts";

/** `unverified`: intact, but the peer may have later writes · `partial`: being overwritten by a resynchronization. */
export const diskStates = ["current", "unverified", "partial", "failed", "missing"] as const;
export type DiskState = (typeof diskStates)[number];

/** What a machine has observed after carrying out an order. */
export interface Report {
  readonly epoch: number;
  readonly disk: DiskState;
  /** Undefined without a connection. */
  readonly peerDisk: DiskState | undefined;
  readonly isPeerPrimary: boolean;
  readonly mount: "yes" | "no" | "broken";
}

/** What a machine is told to do with its copy. */
export interface Order {
  readonly role: "primary" | "secondary";
  readonly mode: "create" | "force" | "alone" | "paired";
  readonly isMounted: boolean;
  readonly copy: Copy;
  readonly peer: Copy | null;
}

const modes: Record<Phase, Order["mode"]> = {
  creating: "create",
  forced: "force",
  alone: "alone",
  joining: "paired",
  mirrored: "paired",
};

/** Undefined if no copy of the volume is to be up on that machine. */
export function orderFor(
  { phase, primary, secondary, access }: SyncVolume,
  machine: string,
): Order | undefined {
  const mode = modes[phase];
  if (access === "down") return undefined;
  if (machine === primary.machine) {
    return { role: "primary", mode, isMounted: access === "mounted", copy: primary, peer: secondary };
  }

  if (machine !== secondary?.machine) return undefined;
  return { role: "secondary", mode, isMounted: false, copy: secondary, peer: primary };
}

/** The machines on which the service would find every acknowledged write. */
export function usableMachines(volume: SyncVolume): string[] {
  if (volume.isUnconfirmed) return [];
  return [volume.isFaulty ? [] : volume.primary.machine, successorOf(volume) ?? []].flat();
}

const successorOf = ({ phase, contents, secondary }: SyncVolume): string | undefined =>
  phase === "mirrored" && contents === "inside" && secondary ? secondary.machine : undefined;

export interface Facts {
  readonly wallMs: number;
  /** The machine on which the service is placed. */
  readonly home: string | null;
  /** False once the service has been destroyed, or keeps its data elsewhere. */
  readonly isNeeded: boolean;
  /** For how long the volume has made no progress. */
  readonly stalledMs: number;
  /** Whether the secondary's machine would accept the service. */
  readonly canFailOver: boolean;
  /** The last report over the present connection to a machine. */
  reportOf(machine: string): Report | undefined;
  /** `leaving`: reachable, but drained or no longer eligible · `gone`: removed, or confirmed dead. */
  statusOf(machine: string): "up" | "leaving" | "away" | "gone";
  /** The machine that is about to shut down for a planned reboot. */
  readonly departing?: string | undefined;
  /** Whether a machine holds the reboot slot, and has not returned yet. */
  isRebooting(machine: string): boolean;
  /** A machine that can take a new copy now. */
  spare(): string | undefined;
}

export type Transition = Partial<Omit<SyncVolume, "epoch">>;

/** How long two copies may take to connect. */
const CONNECT_MS = 30_000;

/** How long a primary may take to flush and unmount, before it is treated as failed. */
const UNMOUNT_MS = 600_000;

export function currentReport<R extends Report>(
  { epoch }: SyncVolume,
  copy: Copy | null,
  { reportOf }: { reportOf(machine: string): R | undefined },
): R | undefined {
  const report = copy && reportOf(copy.machine);
  return report?.epoch === epoch ? report : undefined;
}

/** The next change of a volume; undefined if there is none to make now. */
export function nextTransition(volume: SyncVolume, facts: Facts): Transition | undefined {
  if (volume.isUnconfirmed) return undefined;
  if (volume.access === "down") return facts.isNeeded ? { access: "mounted" } : undefined;

  const own = currentReport(volume, volume.primary, facts);
  return (
    (own && (changePhase(volume, facts, own) ?? changeFault(volume, facts, own))) ??
    changeAccess(volume, facts, own) ??
    (own && changeSecondary(volume, facts, own))
  );
}

export const isMirroring = ({ disk, peerDisk, isPeerPrimary }: Report): boolean =>
  disk === "current" && peerDisk === "current" && !isPeerPrimary;

function changePhase(volume: SyncVolume, facts: Facts, own: Report): Transition | undefined {
  const { phase, secondary, retired } = volume;
  if (phase === "creating" || phase === "forced") {
    if (own.mount === "yes") return { phase: "alone" };

    // One copy is better than an outage. The second is then added like a replacement.
    const isLate = secondary && own.peerDisk === undefined && facts.stalledMs > CONNECT_MS;
    return isLate ? { secondary: null, retired: [...retired, secondary] } : undefined;
  }

  // A primary that may write alone before its peer shuts down does not have to wait for the leader then.
  const isPaired = secondary !== null && isMirroring(own) && secondary.machine !== facts.departing;
  if (phase === "alone") return isPaired ? { phase: "joining" } : undefined;
  if (isPaired) return phase === "joining" ? { phase: "mirrored" } : undefined;

  return own.disk === "current" ? goAlone(volume, facts.wallMs) : undefined;
}

const goAlone = (
  { phase, secondary }: SyncVolume,
  wallMs: number,
): Pick<SyncVolume, "phase" | "secondary"> => ({
  phase: "alone",
  secondary: secondary && phase === "mirrored" ? { ...secondary, staleSince: wallMs } : secondary,
});

export const isUnreadable = (report: Report | undefined): boolean =>
  report?.disk === "failed" || report?.disk === "missing";

function changeFault(volume: SyncVolume, facts: Facts, own: Report): Transition | undefined {
  const isSound = own.disk === "current" && own.mount !== "broken";
  if (volume.isFaulty) return isSound ? { isFaulty: false } : undefined;
  if (isSound || volume.phase === "creating") return undefined;

  const successor = successorOf(volume);

  // Two failed copies would swap their roles without end.
  if (successor !== undefined && own.mount === "no" && isUnreadable(facts.reportOf(successor))) {
    return undefined;
  }

  const canLeave = successor !== undefined && facts.canFailOver;

  // A primary without a disk keeps working through its peer, which is better than stopping.
  const worksRemotely = own.mount === "yes" && own.peerDisk === "current";
  const hasFailed = isUnreadable(own) && (canLeave || !worksRemotely);
  const isCutOff = own.peerDisk === undefined && facts.stalledMs > CONNECT_MS;

  const isPeerBetter =
    isCutOff && canLeave && currentReport(volume, volume.secondary, facts)?.disk === "current";
  return own.mount === "broken" || hasFailed || isPeerBetter ? { isFaulty: true } : undefined;
}

function changeAccess(volume: SyncVolume, facts: Facts, own: Report | undefined): Transition | undefined {
  const { primary, secondary, isFaulty } = volume;
  const { home, isNeeded, statusOf } = facts;
  const isAway = ["away", "gone"].includes(statusOf(primary.machine));

  const isReleased =
    isAway || (volume.access === "unmounted" && (own?.mount === "no" || facts.stalledMs > UNMOUNT_MS));

  const successor = successorOf(volume);

  // The volume of a service that is not placed also has to regain its second copy.
  const isStranded = home === null && (isFaulty || statusOf(primary.machine) !== "up");
  const isSwapping =
    successor !== undefined && (home === successor || (isStranded && statusOf(successor) === "up"));

  if (!isNeeded && isReleased) return { access: "down" };
  if (isSwapping && isReleased && secondary) {
    return { primary: secondary, secondary: primary, access: "mounted", isFaulty: false };
  }

  const access = !isNeeded || isSwapping || (isFaulty && home === null) ? "unmounted" : "mounted";
  return access === volume.access ? undefined : { access };
}

/** A machine that returns needs only the recent writes, so the wait is about as long as a slow copy of the whole volume. */
export const replacementDelayMs = ({ bytes }: SyncVolume): number =>
  Math.min(Math.max(bytes / 10_000, 60_000), 900_000);

function changeSecondary(volume: SyncVolume, facts: Facts, own: Report): Transition | undefined {
  const { phase, secondary } = volume;
  const isUnwanted = !secondary || ["leaving", "gone"].includes(facts.statusOf(secondary.machine));

  const isOverdue =
    phase === "alone" && own.peerDisk !== "partial" && facts.stalledMs > replacementDelayMs(volume);
  const machine =
    isUnwanted || (isOverdue && !facts.isRebooting(secondary.machine)) ? facts.spare() : undefined;
  return machine === undefined ? undefined : replaceSecondary(volume, facts, machine);
}

/** Begins a new copy on `machine`; undefined unless the primary is known to be good. */
export function replaceSecondary(volume: SyncVolume, facts: Facts, machine: string): Transition | undefined {
  const { phase, access, epoch, retired } = volume;
  if (phase === "creating" || phase === "forced" || access !== "mounted") return undefined;
  if (currentReport(volume, volume.primary, facts)?.disk !== "current") return undefined;

  const { secondary } = goAlone(volume, facts.wallMs);
  return {
    phase: "alone",
    secondary: newCopy(machine, epoch + 1),
    retired: secondary ? [...retired, secondary] : retired,
  };
}

export const newCopy = (machine: string, serial: number): Copy => ({ machine, id: serial.toString(16) });

/** A copy that was once complete is the last resort while the volume has only one good copy. */
export const deletableCopies = ({ phase, retired, isUnconfirmed }: SyncVolume): Copy[] =>
  isUnconfirmed ? [] : retired.filter(({ staleSince }) => phase === "mirrored" || staleSince === undefined);

/** With the operator's consent. The other copies may have writes that this one lacks, so the cluster no longer touches them. */
export const forcePromotion = (copy: Copy): Transition => ({
  phase: "forced",
  primary: copy,
  secondary: null,
  retired: [],
  access: "mounted",
  isFaulty: false,
  isUnconfirmed: false,
});
