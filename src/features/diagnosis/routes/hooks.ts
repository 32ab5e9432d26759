// The endpoints behind `flotillactl ps` and `logs`, and the one that runs a failing health check again to show its
// output. The leader answers each by running a command on the unit's machine.

import type { RouteHooks } from "../../../api/hooks.ts";
import { isKnownUnit, refer } from "../../../api/routes/leading.ts";
import type { ConnectOptionsOf } from "../../../api/routes/machine-requests.ts";
import { route, textStream } from "../../../api/server/route.ts";
import { serviceEndpoints } from "../../../api/views/endpoints.ts";
import type { MachineRecord } from "../../../core/cluster/state.ts";
import type { Leader } from "../../../core/leader/leader.ts";
import type { MachineLink } from "../../../core/machine/link.ts";
import { withDeadline } from "../../../core/machine/ssh/lifetime.ts";
import { overSsh } from "../../../core/machine/ssh/ssh.ts";
import { streamJournal } from "../../../core/machine/systemd/journal.ts";
import { parseUnitName } from "../../../core/unit/name.ts";
import { describeError, FlotillaError } from "../../../util/error.ts";
import { isContainer } from "../../containers/options.ts";
import { EARLYOOM_UNIT } from "../../memory/scripts/kills.ts";
import { type ReportedCheck, reportCheck } from "../scripts/check-report.ts";
import type { Usage } from "../scripts.ts";
import { explainCheck } from "./check.ts";
import { type CheckFailure, checkAnswer, logsQuery, type UsageAnswer, usageAnswer } from "./contract.ts";
import { logFields, logLinesIn } from "./log-lines.ts";

/** Leaves `ps` enough time to answer within two seconds. */
const USAGE_LIMIT_MS = 1_200;

/** Concurrent requests share a measurement, so that they cannot queue up on the connection that renews the lease. */
const measurements = new WeakMap<MachineLink, Promise<Map<string, Usage>>>();

async function measure(
  leader: Leader,
  { id, address }: MachineRecord,
  units: readonly string[],
): Promise<Map<string, Usage>> {
  const link = leader.controllers.get(id)?.link;
  if (!link) throw new FlotillaError("machine-unreachable", "the leader has no connection to it");

  const measurement =
    measurements.get(link) ?? link.measureUsage(units).finally(() => measurements.delete(link));
  measurements.set(link, measurement);

  return withDeadline(measurement, {
    what: "measuring",
    limitMs: USAGE_LIMIT_MS,
    at: address,
    clock: leader.clock,
  });
}

async function usageOn(
  leader: Leader,
  record: MachineRecord,
  units: readonly string[],
): Promise<UsageAnswer> {
  const machine = refer(record);
  const services = units.map((unit) => ({
    unit,
    machine,
    endpoints: serviceEndpoints(leader, unit, record.id),
  }));

  try {
    const usage = await measure(leader, record, units);
    return { services: services.map((one) => ({ ...one, ...usage.get(one.unit) })), unreached: [] };
  } catch (error) {
    return { services, unreached: [{ machine, problem: describeError(error) }] };
  }
}

const routes = [
  route("GET /v1/usage", "read", {
    summary: "Measure the CPU and memory that services use, with their restarts and uptime",
    answer: usageAnswer,
    handle: async ({ leading: { leader } }) => {
      const { state, catalog } = leader.view;
      const globals = [...catalog.globals].filter((name) => !parseUnitName(name).isTemplate);
      const unitsOn = new Map([...state.machines.keys()].map((id) => [id, [...globals]]));
      for (const [name, { machine }] of state.placements) unitsOn.get(machine)?.push(name);

      const answers = await Promise.all(
        [...state.machines.values()].flatMap((machine) => {
          const services = unitsOn.get(machine.id)?.filter((name) => name.endsWith(".service")) ?? [];
          return services.length > 0 ? usageOn(leader, machine, services) : [];
        }),
      );

      return {
        services: answers.flatMap(({ services }) => services),
        unreached: answers.flatMap(({ unreached }) => unreached),
      };
    },
  }),
  route("GET /v1/logs", "operate", {
    summary:
      "Read what units have written on one machine, newest first, as lines of JSON with `unit`, `timeUs`, `message` and `cursor`",
    isUnconfirmed: true,
    query: logsQuery,
    answer: "text",
    handle: ({ leading: { leader, machineRequests }, query, signal }) => {
      const { state, catalog } = leader.view;
      const { sinceUs, untilUs, cursor, follow, failures } = query;
      const isReversed = !follow && cursor === undefined;

      // A unit may be destroyed while a client follows it with others.
      const units = query.unit.split(",").filter((name) => isKnownUnit(leader, name));
      if (units.length === 0) throw new FlotillaError("unit-not-found", `no such unit: ${query.unit}`);

      const machine = state.machines.get(query.machine);
      if (!machine) throw new FlotillaError("machine-not-found", "the machine is not part of the cluster");

      const containers = units.filter((name) => isContainer(catalog.get(name)?.text ?? ""));
      const journal = machineRequests.logEntries(
        machine,
        { units, sinceUs, untilUs, cursor, follow, isReversed },
        signal,
      );

      const lines = isReversed ? query.lines : Number.POSITIVE_INFINITY;
      return textStream(logLinesIn(journal, { units, containers, failures, lines, isReversed }));
    },
  }),
  route("GET /v1/units/:name/check", "operate", {
    summary: "Run the health check of a unit that is not healthy once, and return its output",
    answer: checkAnswer,
    handle: ({ leading, path }) => explainCheck(leading, path.name),
  }),
];

interface LogRange {
  readonly units: readonly string[];
  readonly sinceUs: number;
  readonly untilUs: number | undefined;
  readonly cursor: string | undefined;
  readonly follow: boolean;
  readonly isReversed: boolean;
}

const timestampOf = (us: number): string => `@${Math.floor(us / 1e6)}.${String(us % 1e6).padStart(6, "0")}`;

const machineRequests = (to: ConnectOptionsOf) => ({
  reportCheck: (machine: MachineRecord, check: ReportedCheck): Promise<CheckFailure | null> =>
    overSsh(to(machine), (connection) => reportCheck(connection, check)),
  logEntries: (
    machine: MachineRecord,
    { units, sinceUs, untilUs, cursor, follow, isReversed }: LogRange,
    signal: AbortSignal,
  ): AsyncIterable<Buffer> => {
    const flags = [
      // Without --all, a message of more than 4096 bytes is left out.
      ...["--all", `--output-fields=${logFields.join(",")}`],
      // In older versions, --after-cursor skips a line if the cursor's own entry is gone or filtered out.
      cursor ? `--cursor=${cursor}` : `--since=${timestampOf(sinceUs)}`,
      ...(untilUs === undefined ? [] : [`--until=${timestampOf(untilUs)}`]),
      ...(isReversed ? ["--reverse"] : []),
      // Its lines tell why a process of these units was killed.
      `--unit=${EARLYOOM_UNIT}`,
    ];

    return streamJournal({ ...to(machine), signal }, { units, lines: "all", output: "json", follow, flags });
  },
});

export const hooks: RouteHooks = { routes, machineRequests };

declare module "../../../api/hooks.ts" {
  interface RouteLists {
    readonly diagnosis: typeof routes;
  }
}

declare module "../../../api/routes/machine-requests.ts" {
  interface MachineRequests extends ReturnType<typeof machineRequests> {}
}
