import { supports } from "../../../core/format.ts";
import { type Refusal, refusals } from "../../../core/schedule/constraint.ts";
import type { View } from "../../../core/schedule/view.ts";
import { isWanted } from "../../../core/schedule/wanted.ts";
import { formatTimeSpan } from "../../../core/unit/time-span.ts";
import {
  departureOf,
  describeLocation,
  describeWrites,
  isLossAccepted,
  unsavedMs,
} from "../state/datasets.ts";
import { isRestored } from "./last-backup.ts";
import { directoriesOf, shareDirectory } from "./layout.ts";
import { declaredPaths, isProtected, maxDataLossMs } from "./protection.ts";

// Every placement passes this rule, whatever made the service leave its machine. The checks of planned operations only
// predict its result, so that they can refuse before anything stops.

/** A service may start only on `machine`. */
interface Pin {
  readonly machine: string;
  readonly reason: string;
}

/** Returns why a group may not be placed on `machine`: it would lose more data than it is allowed to. */
export function dataRefusals(view: View, group: readonly string[], machine: string): Refusal[] {
  if (!supports(view.state, "datasets") || view.state.newestData.size === 0) return [];
  return group.flatMap((unit) => {
    const pin = pinOf(view, unit) ?? inheritedPin(view, unit);
    return pin && pin.machine !== machine
      ? [{ machine, constraint: "MaxDataLoss=", message: pin.reason }]
      : [];
  });
}

/** Returns why a service cannot start until the machine with its data is available or a person accepts the loss. */
export function whyWaiting(view: View, unit: string): string | undefined {
  const pin = pinOf(view, unit);
  return pin && isWanted(view, unit) && !canRunOn(view, unit, pin.machine) ? pin.reason : undefined;
}

function canRunOn(view: View, unit: string, id: string): boolean {
  const machine = view.state.machines.get(id);
  const wanted = view.catalog.group(unit).filter((name) => isWanted(view, name));
  return machine !== undefined && refusals(view, wanted, machine).length === 0;
}

function pinOf(view: View, unit: string): Pin | undefined {
  const { state } = view;
  const dataset = state.newestData.get(unit);
  if (!dataset || state.placements.has(unit) || isLossAccepted(dataset) || !isProtected(view, unit))
    return undefined;
  const { machine } = dataset;
  const departure = departureOf(state, unit, dataset);
  const hasRestore = isRestored(view, unit);
  const lossMs = hasRestore ? unsavedMs(dataset, departure) : Number.POSITIVE_INFINITY;
  if (lossMs === 0) return undefined;

  const limitMs = maxDataLossMs(view, unit);
  const status = state.machines.get(machine)?.status;
  const isPlannedReboot = state.rebootTurn?.machine === machine && state.rebootRound?.mayInterrupt === true;
  const isFailover = !isPlannedReboot && (departure.isFailover || status === "lost");
  if (isFailover && lossMs <= limitMs && !canRunOn(view, unit, machine)) return undefined;

  const loss = hasRestore ? describeWrites(lossMs) : "all of its data";
  const limit = isFailover && lossMs > limitMs ? ` (the limit is ${formatTimeSpan(limitMs)})` : "";
  const reason =
    `the latest data of ${unit} is on machine ${machine} (${dataset.address}), and starting elsewhere would lose ` +
    `${loss}${limit}; make that machine available, or run: flotillactl data accept-loss ${unit}`;
  return { machine, reason };
}

/** A new service that uses the directory of a destroyed service is probably that service under another name. */
function inheritedPin(view: View, unit: string): Pin | undefined {
  const { newestData, units, placements } = view.state;
  if (newestData.has(unit) || placements.has(unit) || !isRestored(view, unit)) return undefined;
  const paths = declaredPaths(view, unit);
  const directories = paths ? directoriesOf(paths) : [];
  for (const [name, dataset] of newestData) {
    if (units.has(name) || !dataset.paths || !shareDirectory(dataset.paths, directories)) continue;
    const reason =
      `${unit} uses the directory of the destroyed unit ${name}, whose data is ${describeLocation(dataset)}; ` +
      `make that machine available, or run: flotillactl data forget ${name}`;
    return { machine: dataset.machine, reason };
  }
  return undefined;
}
