import { closureOf } from "../../schedule/catalog.ts";
import { anyFeature } from "../../schedule/hooks.ts";
import type { StatusCode } from "../../unit/status.ts";
import type { Situation } from "./situation.ts";
import { type Checks, statusOn } from "./status.ts";

const startingCodes: readonly StatusCode[] = ["activating", "first-check", "not-healthy-yet", "slow-start"];

/**
 * Another service of a failing unit's group that has data and is still starting. A move or a rollback of the group would interrupt
 * it, and its slow start may be the cause of the failure. A service that depends on the failing unit does not count.
 */
export function startingPeer(
  now: Pick<Situation, "view" | "machines">,
  checks: Checks,
  failing: string,
  machine: string | undefined,
): string | undefined {
  const { catalog } = now.view;

  const awaited = (unit: string): string[] => [
    ...catalog.requirements(unit),
    ...(catalog.get(unit)?.flotilla.after ?? []),
  ];

  return catalog
    .group(failing)
    .find(
      (unit) =>
        now.view.state.units.get(unit)?.desired === "launched" &&
        startingCodes.includes(statusOn(now, unit, machine, checks).code) &&
        anyFeature((hooks) => hooks.hasData?.(catalog, unit)) &&
        !closureOf(unit, awaited).includes(failing),
    );
}
