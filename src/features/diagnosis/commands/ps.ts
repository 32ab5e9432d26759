// `flotillactl ps` lists the user's services with their state, address and resource usage. It joins the views of the
// units with the leader's measurements. Without a leader it still shows the placements that a member knows.

import { setTimeout as pause } from "node:timers/promises";
import type { Command } from "commander";
import type { Client } from "../../../api/client/client.ts";
import type { Observed, UnitView } from "../../../api/contract/unit.ts";
import { firstAnswer } from "../../../cli/connection/first-answer.ts";
import { exitCodes } from "../../../cli/exit.ts";
import { callMachine } from "../../../cli/machines/names.ts";
import { printJson, printLines, tell } from "../../../cli/output/terminal.ts";
import { openSession, type Session } from "../../../cli/session.ts";
import { expectNamed, shortUnitName, unitsNamed } from "../../../cli/units/selection.ts";
import { formatSize, formatTimeSpan } from "../../../core/unit/values.ts";
import { FlotillaError } from "../../../util/error.ts";
import { membershipOf } from "../../containers/options/compose.ts";
import { isDerived } from "../../datasets/options/data.ts";
import { isRecentKill } from "../../memory/routes/problems.ts";
import type { UsageAnswer } from "../routes/contract.ts";
import { type ServiceState, serviceStateOn } from "./service-state.ts";

/** A service on one machine, as `--json` prints it. Null means that a value is unknown, or does not apply. */
interface Row {
  readonly unit: string;
  readonly project: string | null;
  readonly service: string | null;
  readonly machine: string | null;
  readonly machineName: string | null;
  readonly ip: string | null;
  readonly state: ServiceState;
  readonly health: string | null;
  readonly restarts: number | null;
  readonly uptimeS: number | null;
  readonly addresses: readonly string[];
  readonly cpuPercent: number | null;
  readonly memoryBytes: number | null;
  /** When a process was killed there for lack of memory, if that is recent or the service is still down. */
  readonly outOfMemoryAt: string | null;
}

interface Listing {
  readonly units: readonly UnitView[];
  /** Undefined if there is no leader to measure it. */
  readonly usage?: UsageAnswer | undefined;
  readonly isStale?: true;
}

/** After this long without the leader's answer, a member that has lost its leader may answer by itself. */
const LEADER_WAIT_MS = 1_300;
const LEADER_SILENCE_MS = 1_000;

async function askLeader(client: Client): Promise<Listing> {
  const [{ units }, usage] = await Promise.all([client.units(), client.call("GET /v1/usage")]);
  return { units, usage };
}

/** The placements that a member knows by itself. Rejects if it has a leader, whose answer is worth waiting for. */
async function askWithoutLeader({ connection, signal }: Session): Promise<Listing> {
  await pause(LEADER_WAIT_MS, undefined, { signal });

  const { units, stale } = await firstAnswer(connection, (client) =>
    client.call("GET /v1/units", { query: { stale: "1" } }),
  );
  if (stale && (stale.ageMs === null || stale.ageMs > LEADER_SILENCE_MS)) return { units, isStale: true };

  throw new FlotillaError("timed-out", "the leader has not answered yet");
}

async function fetchListing(session: Session): Promise<Listing> {
  const fresh = firstAnswer(session.connection, askLeader);
  try {
    return await Promise.race([fresh, askWithoutLeader(session).catch(() => fresh)]);
  } finally {
    session.end();
  }
}

/** Whether the unit runs a program of the user's, unlike a project's network or a backup job. */
function isApplication(unit: UnitView): boolean {
  const membership = membershipOf(unit);
  if (unit.type !== "service" || unit.isTemplate) return false;
  return membership ? membership.service !== undefined : unit.partOf === undefined && !isDerived(unit.name);
}

/** A service that has failed keeps its cause, however long ago that was. */
const failedAtMs = (state: ServiceState, on: Observed | undefined): number | undefined =>
  state === "failed" && on?.since ? Date.parse(on.since) : undefined;

function rowsOf(units: readonly UnitView[], { usage, isStale }: Listing, nowMs: number): Row[] {
  const measured = new Map(usage?.services.map((one) => [`${one.unit} ${one.machine.id}`, one]));

  const rowOf = (unit: UnitView, on: Observed | undefined): Row => {
    const machine = on?.machine ?? unit.machine;
    const used = measured.get(`${unit.name} ${machine?.id}`);
    const state = isStale ? "unknown" : serviceStateOn(unit, on);
    const { project = null, service = null } = membershipOf(unit) ?? {};
    const live = ["running", "starting", "stopping", "crashing"].includes(state) ? used : undefined;
    const kill = unit.memoryKill?.machine.id === machine?.id ? unit.memoryKill : undefined;
    const endpoints = used?.endpoints ?? unit.endpoints ?? [];

    return {
      ...{ unit: unit.name, project, service },
      ...{ machine: machine?.id ?? null, machineName: machine?.name ?? null, ip: machine?.address ?? null },
      state,
      health: unit.health?.status ?? null,
      restarts: used?.restarts ?? null,
      uptimeS: live?.uptimeS ?? null,
      // A plain service can listen on its machine without declaring a port.
      addresses: endpoints.length === 0 && project === null && machine ? [machine.address] : endpoints,
      cpuPercent: live?.cpuPercent ?? null,
      memoryBytes: live?.memoryBytes ?? null,
      outOfMemoryAt: kill && isRecentKill(kill, failedAtMs(state, on) ?? nowMs) ? kill.at : null,
    };
  };

  const { compare } = new Intl.Collator("en", { numeric: true });
  return units
    .flatMap((unit) => (unit.observed.length > 0 ? unit.observed : [undefined]).map((on) => rowOf(unit, on)))
    .sort((a, b) => compare(a.project ?? "", b.project ?? "") || compare(a.unit, b.unit));
}

function describeState({ state, health, restarts, outOfMemoryAt }: Row): string {
  const details = [
    ...(state === "running" && health ? [health.endsWith("healthy") ? health : `health ${health}`] : []),
    ...(restarts ? [`${restarts} ${restarts === 1 ? "restart" : "restarts"}`] : []),
    ...(outOfMemoryAt ? ["out of memory"] : []),
  ];

  return details.length > 0 ? `${state} (${details.join(", ")})` : state;
}

const columns: Readonly<Record<string, (row: Row) => string | null>> = {
  SERVICE: ({ unit }) => shortUnitName(unit),
  PROJECT: ({ project }) => project,
  MACHINE: ({ machineName, ip }) => machineName ?? ip,
  STATE: describeState,
  UPTIME: ({ uptimeS }) => (uptimeS === null ? null : formatTimeSpan(uptimeS * 1000)),
  CPU: ({ cpuPercent }) => (cpuPercent === null ? null : `${cpuPercent.toFixed(1)}%`),
  MEMORY: ({ memoryBytes }) => (memoryBytes === null ? null : formatSize(memoryBytes)),
  ADDRESS: ({ addresses }) => addresses.join(", "),
};

/** Pads with spaces, because eight columns at fleet's tab stops would not fit a terminal. */
function formatRows(rows: readonly Row[]): string[] {
  const cells = Object.entries(columns).map(([title, text]) => {
    const column = [title, ...rows.map((row) => text(row) || "-")];
    const width = Math.max(...column.map(({ length }) => length));
    return column.map((cell) => cell.padEnd(width));
  });

  return Array.from({ length: rows.length + 1 }, (_, line) =>
    cells
      .map((column) => column[line])
      .join("  ")
      .trimEnd(),
  );
}

async function ps(
  given: readonly string[],
  { json }: { readonly json?: boolean },
  command: Command,
): Promise<void> {
  const session = await openSession(command);
  const found = await fetchListing(session);
  const { units, usage, isStale } = found;
  expectNamed(units, given);

  const shown = given.length > 0 ? unitsNamed(units, given) : units.filter(isApplication);
  const rows = rowsOf(shown, found, session.clock.wall());
  if (json) printJson(rows);
  else printLines(formatRows(rows));

  if (isStale) {
    tell("Warning: the cluster has no leader at present, so only the placements are known");
    process.exitCode = exitCodes.noQuorum;
  } else if (!usage) {
    tell("Warning: the leader's version cannot measure services; upgrade the cluster");
  }

  for (const { machine, problem } of usage?.unreached ?? []) {
    if (rows.some((row) => row.machine === machine.id)) {
      tell(`Warning: no answer from ${callMachine(machine)}: ${problem}`);
    }
  }

  const short = shown.flatMap(({ memoryShortage }) =>
    memoryShortage ? callMachine(memoryShortage.machine) : [],
  );

  for (const machine of new Set(short)) {
    tell(`Warning: ${machine} is short of memory`);
  }

  const failing = rows.find(
    ({ state, health }) => state === "crashing" || state === "failed" || health === "unhealthy",
  );
  if (failing && !json) tell(`Hint: run flotillactl why ${shortUnitName(failing.unit)} to see what is wrong`);
}

export function define(command: Command): void {
  command
    .argument("[unit...]", "units, Compose projects, or quoted glob patterns (default: all services)")
    .option("--json", "print a JSON array with stable keys")
    .addHelpText(
      "after",
      `
CPU is measured over 0.3 s, and 100% is one core. MEMORY excludes the inactive
file cache. Restarts are those by systemd since the last requested start.
A machine that does not answer in time is named, and its figures are omitted.`,
    )
    .action(ps);
}
