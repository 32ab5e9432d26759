import type { RequestHooks, UnitWarning } from "../../../core/leader/requests/hooks.ts";
import type { View } from "../../../core/schedule/view.ts";
import { storedUnits } from "../../../core/schedule/wanted.ts";
import { parseUnitName } from "../../../core/unit/name.ts";
import type { Unit } from "../../../core/unit/unit.ts";
import { isUpstreamOf } from "../decisions/upstreams.ts";
import { portFor } from "../options/route.ts";
import { checkRoutes } from "./route-checks.ts";

declare module "../../../core/leader/requests/given-unit.ts" {
  interface GivenUnit {
    /** Services or templates that the client is about to destroy, and whose routes it may therefore declare. */
    readonly routesOf?: readonly string[] | undefined;
  }
}

export const hooks: RequestHooks = {
  checkSubmission: {
    expanded: ({ leader, given, units }) => {
      const predecessors = new Set(given.flatMap(({ routesOf = [] }) => routesOf));
      checkRoutes(leader.view, units, predecessors, leader.clock.wall());
    },
  },
  warnings: (view, unit) => [...warningsOfUpstreams(view, unit), ...warningsOfRoutes(view, unit)],
};

function warningsOfUpstreams({ state, catalog }: View, { flotilla }: Unit): UnitWarning[] {
  return flotilla.upstreams.flatMap((upstream) => {
    const lacksPort = (name: string): boolean =>
      isUpstreamOf(upstream, name) &&
      !parseUnitName(name).isTemplate &&
      !portFor(upstream, catalog.get(name)?.flotilla.ports ?? []);
    const unit = [...state.units.keys()].find(lacksPort);
    const message = `${unit} gets no requests, because it lacks Port=${upstream.portName ?? "NAME"}:PORT in [X-Flotilla]`;
    return unit === undefined ? [] : { line: 1, message };
  });
}

function warningsOfRoutes(view: View, { flotilla }: Unit): UnitWarning[] {
  if (flotilla.routes.length === 0 || storedUnits(view).some((unit) => unit.flotilla.proxy?.isShared))
    return [];
  const message =
    "no proxy serves Route= yet; render the template caddy.service with this version of flotillactl, and apply it";
  return [{ line: 1, message }];
}
