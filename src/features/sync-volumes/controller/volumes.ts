// The leader's loop for synchronous volumes. It gathers what the machines have reported about a volume, asks
// ../decisions/volume.ts for the next change, and commits that. machines.ts then sends the new record to the machines.

import { randomBytes } from "node:crypto";
import pLimit from "p-limit";
import type { Command } from "../../../core/cluster/command.ts";
import { nameMachines } from "../../../core/cluster/machine-names.ts";
import { awaitedMachines } from "../../../core/cluster/restore.ts";
import { untilObserved } from "../../../core/leader/first-observation.ts";
import type { Controller, Delivery } from "../../../core/leader/hooks.ts";
import type { Leader } from "../../../core/leader/leader.ts";
import { resultOf } from "../../../core/leader/propose.ts";
import { agreeOn, createQueue, type Verdict } from "../../../core/leader/queue.ts";
import { FlotillaError } from "../../../util/error.ts";
import { derivedLayoutOf } from "../../datasets/decisions/spec.ts";
import type { VolumeStatus } from "../../datasets/routes/volume-status.ts";
import { establish, mustEstablish } from "../decisions/establish.ts";
import { declaredBytes, declaredVolume, useOf, usesInGroup, volumeNameOf } from "../decisions/hooks.ts";
import type { Observations } from "../decisions/observations.ts";
import { TUNNEL_PREFIX } from "../decisions/ports.ts";
import { describeVolume, whyWaiting } from "../decisions/status.ts";
import { mayUseSurvivor } from "../decisions/survivor.ts";
import { forcePromotion, type Transition } from "../decisions/transitions.ts";
import { decideVolume, needsEncryption } from "../decisions/volume.ts";
import { homeOf, type SyncVolume } from "../state.ts";
import { followMachines, type Machines } from "./machines.ts";
import { createVolumeReboots, type VolumeReboots } from "./reboots.ts";

export const awaitedVolume: Delivery = "its volume";

/** Machines that boot together need a moment to find each other, which deserves no event. */
const WAITING_MS = 15_000;
const RECHECK_MS = 5_000;

const notCreated = {
  state: "creating",
  copies: 0,
  holders: [],
  usedBytes: null,
  isFull: false,
  progress: null,
  problem: null,
} as const;

export interface SyncVolumes
  extends Controller,
    Pick<Machines, "reportOf" | "surveyAll" | "surveyOf" | "deleteCopy"> {
  readonly reboots: VolumeReboots;
  observe(name: string): Observations;
  /** Undefined for a service without a volume. */
  statusOf(unit: string): VolumeStatus | undefined;
  /** What a unit waits for, while a volume of its group is not mounted. */
  describeWait(unit: string): string;
  /** Does nothing if the volume or the service's placement changes before the commit. */
  change(name: string, volume: SyncVolume, transition: Transition): Promise<void>;
}

export function followVolumes(leader: Leader): SyncVolumes {
  const { view } = leader;
  const { state } = view;

  /** The service of each volume, also before it has a record. */
  const services = new Map<string, string>();
  const shown = new Map<string, string>();

  const observe = createObserver(leader);

  const statusOf = (unit: string): VolumeStatus | undefined => {
    const name = useOf(view, unit)?.name;
    if (name === undefined) return undefined;

    const volume = state.syncVolumes.get(name);
    if (volume?.access === "down" && !state.units.has(unit)) return undefined;

    const status: VolumeStatus =
      volume && volume.contents !== "outside"
        ? describeVolume(view, name, volume, observe(name))
        : { ...notCreated, bytes: declaredBytes(view, unit) };

    const problem =
      status.problem ?? decisions.problem(name) ?? machines.problemOf(name, volume?.primary.machine ?? "");
    return { ...status, problem: problem === undefined ? null : nameMachines(problem, state.machines) };
  };

  const change: SyncVolumes["change"] = (name, volume, transition) =>
    commit(leader, name, volume, { ...volume, ...transition, epoch: volume.epoch + 1 });

  /** One at a time, so that two volumes do not choose the same number. */
  const inTurn = pLimit(1);

  const decide = (name: string): Verdict<() => Promise<void>> => {
    const volume = state.syncVolumes.get(name);
    const unit = services.get(name) ?? volume?.unit;

    // The cluster from which this one was restored may still be giving orders.
    if (unit === undefined || awaitedMachines(state).length > 0) return {};
    if (mustEstablish(view, name, unit)) {
      return { task: () => inTurn(() => establishNow(leader, name, unit)) };
    }

    if (!volume) return {};
    if (mayUseSurvivor(view, volume, observe(name))) return { task: () => useSurvivor(leader, name, volume) };

    const isRenamed = unit !== volume.unit && homeOf(state, volume.unit) === null;
    const transition = isRenamed ? { unit } : decideVolume(leader.situation(), name, volume, observe(name));
    return transition ? { task: () => change(name, volume, transition) } : { againMs: RECHECK_MS };
  };

  const show = (name: string): void => {
    const unit = services.get(name) ?? "";
    const text = JSON.stringify(statusOf(unit));
    if (shown.get(name) !== text) leader.watchers.touch(view.catalog.group(unit));
    shown.set(name, text);
  };

  const decisions = createQueue(leader, {
    decide,
    perform: (_, task) => task(),
    backoffMs: [500, RECHECK_MS],
    onProblem: show,
  });

  const decideAlert = (_: unknown, name: string): Verdict<Command> => {
    const volume = state.syncVolumes.get(name);
    const reason = volume && whyWaiting(view, name, volume, observe(name));
    if (!reason) return {};

    return { task: { kind: "data-waiting", unit: volume.unit, reason }, stableForMs: WAITING_MS };
  };

  const alerts = createQueue(leader, agreeOn(leader, decideAlert));

  const reconsider = (names: Iterable<string>): void => {
    for (const name of names) {
      for (const queue of [decisions, alerts]) queue.look([name]);
      show(name);
    }

    queueMicrotask(() => leader.startOrder.look([awaitedVolume]));
  };

  const machines = followMachines(leader, reconsider);
  view.volumeSurveyOf = machines.surveyOf;

  const namesOf = (units: Iterable<string>): string[] =>
    [...units].flatMap((changed) => {
      const { restores, backup } = view.catalog.get(changed)?.flotilla ?? {};
      const unit = restores ?? backup?.of ?? changed;
      const name = volumeNameOf(view, unit);
      if (name !== undefined && state.units.has(unit)) services.set(name, unit);

      return name ?? [];
    });

  return {
    ...machines,
    reboots: createVolumeReboots(leader, () => reconsider(state.syncVolumes.keys())),
    observe,
    statusOf,
    describeWait: (member) =>
      [
        "mounting of its volume",
        ...usesInGroup(view, member).flatMap(({ unit }) => statusOf(unit)?.problem ?? []),
      ].join(": "),
    change,
    look: (keys, subject) => {
      const names = new Set(subject === "units" ? namesOf(keys) : state.syncVolumes.keys());
      if (names.size === 0) return;

      reconsider(names);
      machines.look(names);
    },
    end: () => {
      for (const part of [decisions, alerts, machines]) part.end();
    },
  };
}

function createObserver(leader: Leader): SyncVolumes["observe"] {
  const { view, clock } = leader;
  const progress = new Map<string, { stage: string; unsynced: (number | undefined)[]; atMs: number }>();

  const stalledMs = (name: string): number => {
    const { phase, access, primary, secondary } = view.state.syncVolumes.get(name) ?? {};
    const own = leader.syncVolumes.reportOf(name, primary?.machine ?? "");

    // A secondary that has just booted gets the whole time to connect.
    const bootId = view.state.machines.get(secondary?.machine ?? "")?.bootId;
    const stage = [phase, access, primary?.id, secondary?.id, bootId, own?.disk].join();

    // The secondary's figure counts too, because an overloaded primary may be slow to report.
    const other = leader.syncVolumes.reportOf(name, secondary?.machine ?? "");
    const unsynced = [own, other].map((report) => report?.peerDisk && report.unsyncedBytes);
    const last = progress.get(name);

    const hasShrunk = unsynced.some(
      (bytes, side) => bytes !== undefined && bytes < (last?.unsynced[side] ?? 0),
    );

    const atMs = last?.stage === stage && !hasShrunk ? last.atMs : clock.now();
    progress.set(name, { stage, unsynced, atMs });
    return clock.now() - atMs;
  };

  return (name: string): Observations => ({
    stalledMs: stalledMs(name),
    departing: leader.syncVolumes.reboots.departing(),
    reportOf: (machine) => leader.syncVolumes.reportOf(name, machine),
    surveyOf: leader.syncVolumes.surveyOf,
  });
}

async function commit(
  leader: Leader,
  name: string,
  before: SyncVolume | undefined,
  next: SyncVolume,
): Promise<void> {
  const { view, syncVolumes } = leader;
  const { unit, secondary, contents } = next;

  // A replaced machine must not be able to connect again.
  const isNewLink = !next.secret || ![before?.primary.id, before?.secondary?.id].includes(secondary?.id);
  const link = isNewLink && {
    secret: randomBytes(32).toString("hex"),
    isEncrypted: needsEncryption(next, syncVolumes.observe(name)),
    tunnelPrefix: TUNNEL_PREFIX,
  };

  const isInside = contents === "inside" && declaredVolume(view, unit) === name;
  const answer = await leader.propose({
    kind: "sync-volume",
    name,
    expected: { epoch: before?.epoch ?? 0, home: homeOf(view.state, unit) },
    volume: { ...next, ...link },
    paths: isInside ? derivedLayoutOf(view.catalog, unit) : undefined,
  });

  if (answer.ok || answer.code !== "stale-decision") resultOf(answer);
}

async function useSurvivor({ propose }: Leader, name: string, before: SyncVolume): Promise<void> {
  const { epoch, primary } = before;
  const volume = { ...before, ...forcePromotion(primary), epoch: epoch + 1 };
  resultOf(await propose({ kind: "accept-volume-loss", name, epoch, volume }));
}

async function establishNow(leader: Leader, name: string, unit: string): Promise<void> {
  const { view, syncVolumes } = leader;
  await untilObserved(leader, [...view.state.machines.keys()]);
  await syncVolumes.surveyAll();
  if (!mustEstablish(view, name, unit)) return;

  const before = view.state.syncVolumes.get(name);
  const next = establish(leader.situation(), name, unit, syncVolumes.observe(name));
  if (next.epoch !== before?.epoch) return commit(leader, name, before, next);

  throw new FlotillaError("machine-away", "an unreachable machine may have a later copy of the volume");
}
