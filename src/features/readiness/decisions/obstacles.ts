// Which of the findings of `ready` the cluster reports by itself.

import { isExclusive } from "../../../core/schedule/exclusive.ts";
import type { Refusal } from "../../../core/schedule/refusal.ts";
import type { View } from "../../../core/schedule/view.ts";
import { parseUnitName } from "../../../core/unit/name.ts";
import { isPart } from "../../../core/unit/unit.ts";
import { maxDataLossMs } from "../../datasets/decisions/loss-limit.ts";
import type { GroupLoss } from "./loss.ts";

/** Why the failover of a service would fail. */
export interface Obstacle {
  readonly message: string;
  readonly sinceMs: number;
  /** It has been found in every check for `LASTING_MS`, and is a problem. */
  readonly isLasting: boolean;
}

declare module "../../../core/schedule/view.ts" {
  interface View {
    /** By the service that stands for its group. Undefined until this leader has checked. */
    failoverObstacles?: ReadonlyMap<string, Obstacle>;
  }
}

/** Longer than the obstacles that an ordinary release or move causes, such as an image that is still being copied. */
const LASTING_MS = 60_000;

/** `found` has the message for each service with an obstacle, and undefined for one whose target did not respond. */
export function updateObstacles(
  before: View["failoverObstacles"],
  found: ReadonlyMap<string, string | undefined>,
  nowMs: number,
): Map<string, Obstacle> {
  const after = new Map<string, Obstacle>();
  for (const [unit, message] of found) {
    const known = before?.get(unit);
    const sinceMs = known?.sinceMs ?? nowMs;
    if (message !== undefined) {
      after.set(unit, { message, sinceMs, isLasting: nowMs - sinceMs >= LASTING_MS });
    } else if (known) {
      after.set(unit, known);
    }
  }

  return after;
}

/** The unit that has the problem of its group. */
export function representativeOf({ state, catalog }: View, group: readonly string[]): string | undefined {
  const services = group.filter((unit) => unit.endsWith(".service") && !isPart(unit)).sort();
  return (
    services.find((unit) => state.newestData.has(unit)) ??
    services.find((unit) => unit === `${catalog.get(unit)?.compose?.project}.service`) ??
    services[0] ??
    group[0]
  );
}

/** By these, a service excludes a machine itself. */
const chosen = ["MachineID=", "MachineMetadata=", "Conflicts=", "MaxPerMachine=", "Access=", "Requires="];

/** These states are planned, or are problems of their own. */
const reportedElsewhere = ["status", "drain", "maintenance", "takeover", "restore"];

/** For a group without a failover target: the reasons that are neither its own choice nor another problem. */
export function unintendedRefusals(view: View, { units, refusals }: GroupLoss): Refusal[] {
  const { state, catalog } = view;

  const isReplica = (unit: string): boolean =>
    catalog.globals.has(unit) || (parseUnitName(unit).template !== undefined && !isExclusive(catalog, unit));

  if (units.filter((unit) => state.units.get(unit)?.desired === "launched").every(isReplica)) return [];

  const hasSoundSnapshots = (unit: string): boolean => {
    const { at = null, isLate, failingSince } = state.backups.get(unit) ?? {};
    return at !== null && !isLate && failingSince === undefined && maxDataLossMs(view, unit) > 0;
  };

  const excludesMachine = ({ constraint }: Refusal): boolean =>
    chosen.includes(constraint) ||
    constraint === "DataStandby=" ||
    (constraint === "MaxDataLoss=" && !units.some(hasSoundSnapshots));

  const excluded = new Set(refusals.filter(excludesMachine).map(({ machine }) => machine));
  const others = refusals.filter(({ machine }) => !excluded.has(machine));
  const isTemporary = ({ constraint }: Refusal): boolean => reportedElsewhere.includes(constraint);
  const lasting = others.filter((refusal) => !isTemporary(refusal));
  const hasFutureTarget = others.some(({ machine }) => !lasting.some((one) => one.machine === machine));
  if (hasFutureTarget) return [];

  // This reason is the same for every machine, and its advice is for one that has really failed.
  const [loss] = lasting.find(({ constraint }) => constraint === "MaxDataLoss=")?.message.split(";") ?? [];
  return loss === undefined ? lasting : [{ machine: null, constraint: "MaxDataLoss=", message: loss }];
}
