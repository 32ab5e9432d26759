// Decides how long a unit may take to become healthy for the first time.
//
// A slow start may be an import, a migration or a crash recovery. A service with data is not stopped during one, unless the user has
// set a limit.

import type { Placement } from "../../../core/cluster/state.ts";
import type { Situation } from "../../../core/leader/decisions/situation.ts";
import { type Catalog, closureOf, groupFilter } from "../../../core/schedule/catalog.ts";
import { isPart, type Unit } from "../../../core/unit/unit.ts";
import { healthFailureOf } from "../state.ts";

const keepsState = (unit: Unit | undefined): boolean =>
  unit !== undefined && (unit.ownState.length > 0 || unit.type === "mount" || !!unit.flotilla.restores);

const statefulInGroup = groupFilter(keepsState);

/** Whether a service has data, or requires a unit that has. Any container of a Compose project may migrate the project's database. */
export function hasData(catalog: Catalog, name: string): boolean {
  const unit = catalog.get(name);

  // A replica set supervises its instances itself.
  if (unit?.type !== "service" || isPart(name) || unit.flotilla.primary) return false;
  if (unit.compose && statefulInGroup(catalog, name).length > 0) return true;
  return closureOf(name, catalog.requirements).some((one) => keepsState(catalog.get(one)));
}

/** Whether the user has limited the time to become healthy. Compose stops no container at the end of its start_period. */
export const hasStartLimit = (unit: Unit | undefined): boolean =>
  (unit?.compose ? unit.rollsBackWhenLate : unit?.hasStartPeriod) === true;

/** Whether a container of a Compose project has exited successfully. Its unit remains active. */
export function hasCompleted({ view, machines }: Situation, unit: string): boolean {
  const host = machines.get(view.state.placements.get(unit)?.machine ?? "");
  return !!view.catalog.get(unit)?.compose?.service && host?.units?.of(unit).state?.sub === "exited";
}

/** A new leader checks the running units within this time. */
const TAKEOVER_MS = 30_000;

/** The previous leader would have recorded a process of this age that had never been healthy. */
const RECORDED_MS = 300_000;

/** Whether a process has been healthy before this leader's first check of it. */
export function wasHealthy(now: Situation, { unit, machine }: Placement): boolean {
  const failure = healthFailureOf(now.view.state, unit);
  if (failure) return !failure.isStarting && !failure.isRestarting;

  const { sinceUs } = now.machines.get(machine)?.units?.of(unit).state ?? {};
  const isOld = sinceUs !== undefined && now.wallMs - sinceUs / 1000 > RECORDED_MS;
  return isOld && now.nowMs - now.electedMs < TAKEOVER_MS;
}

/** systemd's DefaultTimeoutStartSec=. */
const ACTIVATION_MS = 90_000;

/** How long the unit may remain activating before that is reported. Undefined: it is not activating, or is left to systemd. */
export function activationPeriodMs({ view, machines }: Situation, name: string): number | undefined {
  const host = machines.get(view.state.placements.get(name)?.machine ?? "");
  const [unit, sub] = [view.catalog.get(name), host?.units?.of(name).state?.sub];
  if (!unit || unit.isOneshot || !sub?.startsWith("start")) return undefined;

  // A container waits for its first successful check in ExecStartPost=.
  if (unit.compose) {
    return sub === "start-post" ? (unit.flotilla.health?.startPeriodMs ?? ACTIVATION_MS) : undefined;
  }

  return hasData(view.catalog, name) ? ACTIVATION_MS : undefined;
}
