import type { RouteHooks } from "../../../api/hooks.ts";
import type { ConnectOptionsOf } from "../../../api/routes/machine-requests.ts";
import type { MachineRecord } from "../../../core/cluster/state.ts";
import { overSsh } from "../../../core/machine/ssh/ssh.ts";
import { type SurveyedUnit, surveyUnits } from "../scripts/unit-survey.ts";
import { checkRoutes } from "./check.ts";
import { driftRoutes } from "./drift.ts";

const routes = [...checkRoutes, ...driftRoutes];

const machineRequests = (to: ConnectOptionsOf) => ({
  /** Looks at units there, as they really are. */
  survey: (machine: MachineRecord, units: readonly SurveyedUnit[]) =>
    overSsh(to(machine), (connection) => surveyUnits(connection, units)),
});

export const hooks: RouteHooks = { routes, machineRequests };

declare module "../../../api/hooks.ts" {
  interface RouteLists {
    readonly apply: typeof routes;
  }
}

declare module "../../../api/routes/machine-requests.ts" {
  interface MachineRequests extends ReturnType<typeof machineRequests> {}
}
