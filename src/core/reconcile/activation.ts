// Who starts and stops a unit that is installed on a machine. Flotilla starts the launched units. Between requests it
// leaves the others to systemd, which may start them for any reason. The exceptions are supervised units, above all the
// exclusive ones: these may run only while a launched unit on the machine can have a use for them.

import type { UnitRecord } from "../cluster/state.ts";
import type { UnitRequests } from "../cluster/unit-requests.ts";
import { hooksOf } from "../feature.ts";
import { closureOf } from "../schedule/catalog.ts";
import { whyReserved } from "../schedule/hooks.ts";
import type { View } from "../schedule/view.ts";
import { isPart } from "../unit/unit.ts";

export interface Activation {
  /** `launched`: Flotilla starts it. `needed`: systemd may start it. `loaded`: it must not run. */
  readonly kind: "loaded" | "needed" | "launched";
  /** It is not started, because it has completed or was given up. */
  readonly rests: boolean;
  /** The requests that apply on this machine now. */
  readonly requests?: UnitRequests | undefined;
  /** The generation of a stop that does not apply yet, because a launched unit requires this one. */
  readonly deferredStop?: number | undefined;
  /** No stop is recorded. If Flotilla has started the unit, its record therefore lacks the request that stopped it. */
  readonly isUnrecorded?: boolean;
  readonly reason: string;
}

export function activationOn(view: View, machine: string, record: UnitRecord): Activation {
  const { name, desired } = record;
  const rest = view.state.rests.get(name);
  const isReserved = whyReserved(view, name) !== undefined;
  const starter = rest || desired !== "launched" ? launchedStarter(view, machine, name) : undefined;
  const requests = isReserved ? undefined : requestsOn(view, machine, record);

  const common = {
    // A unit that requires it starts it anyway, as systemd does.
    rests: rest !== undefined && starter === undefined && !isReserved,
    requests,
    deferredStop: requests && requests.stop === undefined ? record.requests?.stop : undefined,
  };

  // A job that is done runs again only when systemd starts it, for its timer or for a unit that requires it.
  if (desired === "launched" && !(rest?.kind === "done" && starter !== undefined)) {
    return { ...common, kind: "launched", reason: "desired state is launched" };
  }

  if (isReserved || starter !== undefined) {
    return { ...common, kind: "needed", reason: `needed by ${isReserved ? "a command" : starter}` };
  }

  const [purpose] = hooksOf("scripts").flatMap((hooks) => hooks.neededFor?.(view, name) ?? []);
  if (purpose !== undefined) return { ...common, kind: "needed", reason: `needed for ${purpose}` };

  const reason = "desired state is loaded";

  return isSupervised(view, name)
    ? { ...common, kind: "loaded", reason }
    : { ...common, kind: "needed", reason, isUnrecorded: record.requests === undefined };
}

/** A mount is supervised so that storage follows its service. */
export function isSupervised({ state, catalog }: View, name: string): boolean {
  const unit = catalog.get(name);

  return (
    !unit ||
    state.placements.get(name)?.exclusive === true ||
    unit.type === "mount" ||
    isPart(name) ||
    hooksOf("scripts").some((hooks) => hooks.isSupervised?.(unit))
  );
}

/** A stop waits while a launched unit requires this one. A generated unit restarts only with its owner. */
function requestsOn(view: View, machine: string, { name, requests }: UnitRecord): UnitRequests | undefined {
  if (requests === undefined) {
    return undefined;
  }

  const isRequired = (): boolean =>
    closureOf(name, view.catalog.requirers).some((other) => isLaunchedOn(view, machine, other));

  return {
    start: requests.start,
    stop: requests.stop !== undefined && isRequired() ? undefined : requests.stop,
    restart: isPart(name) ? undefined : requests.restart,
    ...(requests.reload !== undefined && { reload: requests.reload }),
  };
}

function isLaunchedOn(view: View, machine: string, name: string): boolean {
  const isToRun = view.state.units.get(name)?.desired === "launched" || whyReserved(view, name) !== undefined;

  return isToRun && isAssignedTo(view, machine, name);
}

function isAssignedTo({ state, catalog }: View, machine: string, name: string): boolean {
  const placement = state.placements.get(name);

  return placement ? placement.machine === machine : catalog.globals.has(name);
}

/** A launched or reserved unit on this machine that may start `name`, directly or through others, or that `name` works for. */
function launchedStarter(view: View, machine: string, name: string): string | undefined {
  for (const hooks of hooksOf("scripts")) {
    const served = hooks.servedUnit?.(view, name);

    if (served !== undefined && isLaunchedOn(view, machine, served)) {
      return served;
    }
  }

  const starters = (unit: string): string[] => [
    ...view.catalog.wanters(unit),
    ...[...view.catalog.namers(unit)].filter(
      (namer) => isAssignedTo(view, machine, namer) && !isStoppedSince(view, unit, namer),
    ),
  ];

  return closureOf(name, starters).find((other) => other !== name && isLaunchedOn(view, machine, other));
}

/**
 * Whether an operator has stopped a service since the unit that wants it was last started. A supervised service then stays
 * stopped and gives up its storage, on which a restore relies.
 */
function isStoppedSince({ state, catalog }: View, name: string, namer: string): boolean {
  const stoppedIn = state.units.get(name)?.requests?.stop;

  if (stoppedIn === undefined || catalog.get(name)?.runsOnce) {
    return false;
  }

  const { generation = 0, requests } = state.units.get(namer) ?? {};

  return stoppedIn > Math.max(state.placements.get(namer)?.generation ?? generation, requests?.start ?? 0);
}
