import type { Command } from "../../../core/cluster/command.ts";
import { placementNumberOf } from "../../../core/cluster/placement-history.ts";
import { supports } from "../../../core/format.ts";
import type { Situation } from "../../../core/leader/leader.ts";
import type { Verdict } from "../../../core/leader/queue.ts";
import { isRunning } from "../../../core/reconcile/plan.ts";
import { refusals } from "../../../core/schedule/constraint.ts";
import { rank } from "../../../core/schedule/schedule.ts";
import type { View } from "../../../core/schedule/view.ts";
import type { Superseded } from "../state/datasets.ts";
import type { NewestData } from "../state/newest-data.ts";
import { whyWaiting } from "./placement-rule.ts";
import { declaredPaths } from "./protection.ts";

/** How long replication to a standby must keep failing before the standby is replaced, in milliseconds. */
const FAILING_MS_MAX = 30_000;
/** A run may fail this soon after the choice of a standby, because its address and key are still being distributed. */
const SETTLE_MS = 3_000;
/** How long a new standby waits for the timer before the cluster starts the first replication itself. */
const FIRST_RUN_MS = 10_000;

/** Keeps the record of a dataset current, reports a service that waits for its data, and follows failed backups. */
export function decideDataset(now: Situation, unit: string): Verdict<Command> {
  const { view } = now;
  const dataset = view.state.newestData.get(unit);
  if (!dataset || !supports(view.state, "datasets")) return {};
  // The files of a resubmitted service count only after the service has run with them.
  const paths = !dataset.paths || isCurrent(view, unit, dataset) ? declaredPaths(view, unit) : undefined;
  if (paths && JSON.stringify({ ...dataset.paths, ...paths }) !== JSON.stringify(dataset.paths))
    return { task: { kind: "dataset-paths", unit, paths } };
  if (isCurrent(view, unit, dataset)) return decideReplication(now, unit, dataset);
  const isLeaving = view.catalog.group(unit).some((name) => view.placedOn(dataset.machine).has(name));
  const reason = isLeaving || dataset.departure?.isReported ? undefined : whyWaiting(view, unit);
  return reason === undefined ? {} : { task: { kind: "data-waiting", unit, reason } };
}

/** Whether the service has run with its newest data in its present placement, and is not leaving. */
function isCurrent({ state }: View, unit: string, dataset: NewestData): boolean {
  const placement = state.placements.get(unit);
  return placement !== undefined && placementNumberOf(placement) === dataset.stay && !state.moves.has(unit);
}

function decideReplication(
  { view, machines }: Situation,
  unit: string,
  dataset: NewestData,
): Verdict<Command> {
  const { state, catalog } = view;
  const backup = state.backups.get(unit);
  const by = saverOf(view, unit);
  const observed = machines.get(dataset.machine)?.units;
  if (by === undefined || observed?.of(unit).active !== "active" || observed.of(by).active !== "failed")
    return {};
  const copy = catalog.get(by)?.flotilla.backup?.isForMachine ? dataset.copy : undefined;
  const startedAt = observed.of(by).state?.run?.startedAtMs ?? 0;
  if (startedAt <= Math.max(backup?.at ?? 0, copy ? copy.since + SETTLE_MS : 0)) return {};
  if (backup?.failingSince === undefined) return { task: { kind: "backup-failed", unit, by, startedAt } };
  // decideCopyPlace handles a standby that is down.
  if (!copy || state.machines.get(copy.machine)?.status !== "up") return {};
  if (startedAt - Math.max(backup.failingSince, copy.since) < FAILING_MS_MAX) return {};
  const machine = nextStandby(view, unit, dataset);
  if (machine === undefined || machine === copy.machine) return {};
  return { task: { kind: "replace-standby", unit, number: copy.number, machine } };
}

/** Tries each eligible machine once. If all of them fail, replication returns to the standby that has a replica. */
function nextStandby(view: View, unit: string, { machine, copy, fallback }: NewestData): string | undefined {
  const group = view.catalog.group(unit);
  const excluded = [machine, copy?.machine, ...(fallback?.tried ?? [])];
  const eligible = rank(view, group).inOrder.filter((one) => refusals(view, group, one).length === 0);
  const ids = eligible.map(({ id }) => id);
  return ids.find((id) => !excluded.includes(id)) ?? ids.find((id) => id === fallback?.copy.machine);
}

/** No failover is possible until a new standby has a replica. The task is the backup unit to start. */
export function decideFirstRun({ view, machines }: Situation, unit: string): Verdict<string> {
  const dataset = view.state.newestData.get(unit);
  const backup = view.state.backups.get(unit);
  if (!dataset?.copy || backup?.at != null || !isCurrent(view, unit, dataset)) return {};
  const observed = machines.get(dataset.machine)?.units;
  const by = saverOf(view, unit);
  if (by === undefined || view.homeOf(by) !== dataset.machine || observed?.of(unit).active !== "active")
    return {};
  const hasRun =
    isRunning(observed.of(by)) ||
    (observed.of(by).state?.run?.startedAtMs ?? 0) > dataset.copy.since + SETTLE_MS;
  return hasRun ? {} : { task: by, holdMs: FIRST_RUN_MS };
}

const saverOf = ({ state, catalog }: View, unit: string): string | undefined =>
  state.backups.get(unit)?.by ??
  catalog.group(unit).find((name) => catalog.get(name)?.flotilla.backup?.of === unit);

export interface Cleanup extends Superseded {
  readonly directory: string;
  /** The directory may hold the only copy of some files, so it is left to the operator. */
  readonly isKept: boolean;
}

/** A directory that a lossless move left behind is deleted after the service has been backed up on its new machine. */
export function decideCleanup({ view, machines }: Situation, unit: string): Verdict<Cleanup> {
  const dataset = view.state.newestData.get(unit);
  if (!dataset?.paths || !isCurrent(view, unit, dataset)) return {};
  if (view.state.backups.get(unit)?.machine !== dataset.machine) return {};
  const left = dataset.superseded?.find(({ machine }) => machines.get(machine)?.phase === "ready");
  const isKept = view.catalog.get(saverOf(view, unit) ?? "")?.flotilla.backup?.excludesFiles ?? true;
  return left ? { task: { ...left, directory: dataset.paths.directory, isKept } } : {};
}
