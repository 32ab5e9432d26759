// `flotillactl logs` prints the output of services, whose journals are on whichever machines have run them. This file
// reads those journals through the API and merges them by time. With --follow it also follows a service to its next
// machine, and resumes after a lost connection without losing or repeating a line.

import { setTimeout as pause } from "node:timers/promises";
import { stripVTControlCharacters } from "node:util";
import { type Command, InvalidArgumentError, Option } from "commander";
import pLimit from "p-limit";
import type { Client } from "../../../api/client/client.ts";
import { isTransient } from "../../../api/client/sender.ts";
import type { MachineRef } from "../../../api/contract/common.ts";
import { LOG_LINES_MAX } from "../../../api/contract/parts.ts";
import type { UnitView } from "../../../api/contract/unit.ts";
import { MOMENT_EXAMPLES, parseMoment } from "../../../cli/arguments/moment.ts";
import { createMerge, flushMs, reorderMs, showJournals } from "../../../cli/commands/journal.ts";
import { exitCodes, usageError } from "../../../cli/exit.ts";
import { keepFollowing } from "../../../cli/follow.ts";
import { callMachine } from "../../../cli/machines/names.ts";
import { printLines, tell } from "../../../cli/output/terminal.ts";
import { openSession, type Session } from "../../../cli/session.ts";
import { expectNamed, shortUnitName, unitsNamed } from "../../../cli/units/selection.ts";
import { describeError, FlotillaError, hasCode } from "../../../util/error.ts";
import type { LogLine } from "../routes/contract.ts";
import { readLogs, streamLogs } from "./log-reader.ts";

interface Options {
  readonly lines: number;
  readonly tail?: number;
  /** Milliseconds since the epoch. */
  readonly since?: number;
  readonly until?: number;
  readonly follow?: boolean;
  readonly timestamps?: boolean;
  readonly json?: boolean;
  readonly output: string;
}

/** A machine, and the units whose lines are read there. */
interface Source {
  readonly machine: MachineRef;
  readonly units: string[];
}

type Line = LogLine & { readonly machine: MachineRef };

/** The last line that was read, or only a time. Many lines can have the same time. */
type Position = Pick<LogLine, "timeUs"> & Partial<LogLine>;
type Place = { readonly unit: string; readonly machine: MachineRef };

const REQUESTS_AT_ONCE = 8;
const RETRY_MS = 1_000;

/** Each attempt is an SSH login, which a machine's firewall may count. */
const MACHINE_RETRY_MS = 10_000;

const presentPlaces = (units: readonly UnitView[]): Place[] =>
  units.flatMap(({ name, observed, machine }) =>
    (machine ? [machine] : observed.map((on) => on.machine)).map((one) => ({
      unit: name,
      machine: one,
    })),
  );

async function formerPlaces(client: Client, units: readonly UnitView[], sinceMs: number): Promise<Place[]> {
  const inTurn = pLimit(REQUESTS_AT_ONCE);
  const histories = await Promise.all(
    units.map(({ name }) => inTurn(() => client.call("GET /v1/units/:name/history", { path: { name } }))),
  );

  return histories.flatMap(({ unit, stays }) =>
    stays
      .filter(({ until }) => until !== null && Date.parse(until) >= sinceMs)
      .map(({ machine }) => ({ unit, machine })),
  );
}

function sourcesOf(places: readonly Place[]): Source[] {
  const byId = new Map<string, Source>();
  for (const { unit, machine } of places) {
    const source = byId.get(machine.id) ?? { machine, units: [] };
    if (!source.units.includes(unit)) source.units.push(unit);
    byId.set(machine.id, source);
  }

  return [...byId.values()];
}

function createPrinter(
  units: readonly UnitView[],
  { timestamps, json }: Options,
): (lines: readonly Line[]) => void {
  const globals = units.filter(({ isGlobal }) => isGlobal).map(({ name }) => name);

  const labelOf = ({ unit, machine }: Place): string =>
    shortUnitName(unit) + (globals.includes(unit) ? `/${machine.name ?? machine.address}` : "");

  let width = Math.max(0, ...presentPlaces(units).map((place) => labelOf(place).length));

  const format = (line: Line): string[] => {
    const { unit, machine, message } = line;
    const time = new Date(line.timeUs / 1000).toISOString();
    if (json) {
      return [
        JSON.stringify({ time, unit, machine: machine.id, machineName: machine.name ?? null, message }),
      ];
    }

    width = Math.max(width, labelOf(line).length);
    const prefix = `${labelOf(line).padEnd(width)} | ${timestamps ? `${time} ` : ""}`;

    // On a terminal, an application's colors would otherwise be shown as escaped control characters.
    const text = process.stdout.isTTY ? stripVTControlCharacters(message) : message;
    return text.split("\n").map((part) => prefix + part);
  };

  return (lines) => {
    if (lines.length > 0) printLines(lines.flatMap(format));
  };
}

const warnOf = (machine: MachineRef, error: unknown): void =>
  tell(`Warning: the lines on ${callMachine(machine)} are missing: ${describeError(error)}`);

/** The recent lines of each machine that answers, by its ID. */
async function readRecent(
  { client, signal }: Session,
  sources: readonly Source[],
  range: { readonly lines: number; readonly sinceUs: number; readonly untilUs: number | undefined },
): Promise<Map<string, Line[]>> {
  const recent = new Map<string, Line[]>();

  const read = async ({ machine, units }: Source): Promise<void> => {
    try {
      const lines = await readLogs(client, { ...range, unit: units.join(","), machine: machine.id });
      recent.set(
        machine.id,
        lines.map((line) => ({ ...line, machine })),
      );
    } catch (error) {
      if (signal.aborted || hasCode(error, "forbidden")) throw error;
      warnOf(machine, error);
    }
  };

  await Promise.all(sources.map(read));
  return recent;
}

/** Follows units on one machine. After any interruption it resumes behind the last line, so that none is lost or repeated. */
async function followSource(
  { client, signal }: Session,
  { machine, units }: Source,
  start: Position,
  onLine: (line: Line) => void,
): Promise<void> {
  let last = start;
  let hasWarned = false;

  const query = (follow: boolean) => ({
    unit: units.join(","),
    machine: machine.id,
    follow,
    lines: LOG_LINES_MAX,
    sinceUs: last.timeUs + 1,
    cursor: last.cursor,
  });

  const accept = (line: LogLine): void => {
    hasWarned = false;
    if (line.cursor && line.cursor === last.cursor) return;

    if (line.cursor || !last.cursor) last = line;
    onLine({ ...line, machine });
  };

  /** Reads the lines since the last one, and returns whether they are complete. */
  const catchUp = async (): Promise<boolean> => {
    const { cursor, unit = "" } = last;
    if (!cursor) {
      const lines = await readLogs(client, query(false));
      lines.forEach(accept);
      return lines.length < LOG_LINES_MAX;
    }

    let first: LogLine | undefined;
    await streamLogs(client, query(false), (line) => {
      first ??= line;
      accept(line);
    });

    // The first position may be that of a unit that has left the machine, whose lines are not read again.
    return first?.cursor === cursor || !units.includes(unit);
  };

  for (let waitMs = 0; ;) {
    try {
      await pause(waitMs, undefined, { signal });

      // journalctl --follow shows only the present boot, and the machine may have rebooted.
      if (waitMs > 0 && !(await catchUp())) {
        tell(
          `Warning: some lines on ${callMachine(machine)} may be missing: the last line that was read cannot be found`,
        );
      }

      waitMs = RETRY_MS;
      await streamLogs(client, query(true), accept);
    } catch (error) {
      if (signal.aborted || hasCode(error, "unit-not-found", "machine-not-found")) return;
      if (isTransient(error, true)) continue;

      if (!hasWarned) warnOf(machine, error);
      [hasWarned, waitMs] = [true, MACHINE_RETRY_MS];
    }
  }
}

/** Follows the named units wherever they are placed, until Ctrl-C. `startOn` gives the position after which lines are printed. */
async function followUnits(
  session: Session,
  given: readonly string[],
  first: readonly Place[],
  startOn: (machine: MachineRef) => Position,
  printer: (lines: readonly Line[]) => void,
): Promise<void> {
  const { client, clock, signal } = session;
  const merge = createMerge<Line>(Number.POSITIVE_INFINITY, clock.now, reorderMs);
  const timer = setInterval(() => printer(merge.take(clock.now())), flushMs);
  const keyOf = ({ unit, machine }: Place): string => `${unit} ${machine.id}`;

  // A former machine stays followed: it has the last lines before a move, and after a failover it may return with more.
  const followed = new Set<string>();
  const followers: Promise<void>[] = [];

  const add = (places: readonly Place[]): Source[] => {
    const sources = sourcesOf(places.filter((place) => !followed.has(keyOf(place))));
    for (const place of places) followed.add(keyOf(place));

    for (const source of sources) {
      followers.push(followSource(session, source, startOn(source.machine), merge.add));
    }

    return sources;
  };

  const watch = (): Promise<void> =>
    client.watch(({ units }) => {
      for (const { machine, units: moved } of add(presentPlaces(unitsNamed([...units.values()], given)))) {
        tell(`Following ${moved.map(shortUnitName).join(", ")} on ${callMachine(machine)}`);
      }
    });

  try {
    add(first);
    await keepFollowing(signal, watch);
  } finally {
    clearInterval(timer);
    session.end();
    await Promise.all(followers);
    printer(merge.take(Number.POSITIVE_INFINITY));
  }
}

async function showLogs(
  session: Session,
  given: readonly string[],
  lines: number,
  options: Options,
): Promise<void> {
  const { client, clock } = session;
  const { since = 0, until, follow } = options;
  const [sinceUs, startUs] = [Math.round(since * 1000), Math.round(Math.max(since, clock.wall()) * 1000)];
  const all = (await client.units()).units;
  expectNamed(all, given);

  const units = unitsNamed(all, given);
  const present = presentPlaces(units);
  const sources = sourcesOf([...present, ...(lines > 0 ? await formerPlaces(client, units, since) : [])]);
  if (sources.length === 0 && !follow) {
    throw new FlotillaError("unit-not-loaded", `${given.join(", ")} has not run on any machine`, {
      hint: `run flotillactl why ${given[0]} to see its state`,
    });
  }

  // Even without recent lines, the last one tells where the new lines begin on the machine's clock.
  const untilUs = until === undefined ? undefined : Math.round(until * 1000);
  const recent = await readRecent(session, sources, { lines: Math.max(lines, 1), sinceUs, untilUs });
  const merged = [...recent.values()].flat().sort((a, b) => a.timeUs - b.timeUs);
  const printer = createPrinter(units, options);
  if (lines > 0) printer(merged.slice(-lines));

  if (Math.min(lines, merged.length) === LOG_LINES_MAX) {
    tell(`Warning: only the last ${LOG_LINES_MAX} lines are shown`);
  }

  if (follow) {
    const startOn = ({ id }: MachineRef): Position =>
      recent.get(id)?.at(-1) ?? { timeUs: (recent.has(id) ? sinceUs : startUs) - 1 };

    await followUnits(session, given, present, startOn, printer);
    process.exitCode = exitCodes.interrupted;
  } else if (recent.size === 0 || present.some(({ machine }) => !recent.has(machine.id))) {
    process.exitCode = exitCodes.failed;
  } else if (merged.length === 0) {
    tell("No output; flotillactl journal also shows the messages of systemd");
  }
}

async function logs(given: readonly string[], options: Options, command: Command): Promise<void> {
  if (given.length === 0) {
    throw usageError("no units given", "name a service or a project; flotillactl ps lists them");
  }

  const { since, until = Number.POSITIVE_INFINITY, output, follow = false } = options;
  if (since !== undefined && since > until) {
    throw usageError("--since is later than --until", "give --since the beginning of the period");
  }

  const isGiven = (option: string): boolean => command.getOptionValueSource(option) !== "default";
  const lines = options.tail ?? (since === undefined || isGiven("lines") ? options.lines : LOG_LINES_MAX);
  if (isGiven("output")) return showJournals(given, { lines, follow, output }, command);

  await showLogs(await openSession(command), given, lines, options);
}

function parseLines(text: string): number {
  const lines = text === "all" ? LOG_LINES_MAX : Number(text.trim() || Number.NaN);
  if (Number.isInteger(lines) && lines >= 0) return Math.min(lines, LOG_LINES_MAX);
  throw new InvalidArgumentError("Expected a whole number, or all.");
}

function parseTime(text: string): number {
  const atMs = parseMoment(text, Date.now());
  if (atMs !== undefined) return Math.max(0, atMs);
  throw new InvalidArgumentError(`Expected a time such as ${MOMENT_EXAMPLES}.`);
}

export function define(command: Command): void {
  const ignored = "ignored; accepted for compatibility with fleetctl";
  command
    .argument("[unit...]", "units, Compose projects, or quoted glob patterns such as 'app@*'")
    .option("-n, --lines <n>", "number of recent lines, or all, which --since implies", parseLines, 10)
    .option("--tail <n>", "the same as --lines", parseLines)
    .option("--since <when>", `show only lines from this time on, such as ${MOMENT_EXAMPLES}`, parseTime)
    .addOption(
      new Option("--until <when>", "show only lines up to this time")
        .argParser(parseTime)
        .conflicts("follow"),
    )
    .option("-f, --follow", "keep printing new lines, also after a move or a failover")
    .option("-t, --timestamps", "show the time of each line")
    .option("--json", "print one JSON object per line")
    .addOption(
      new Option(
        "-o, --output <format>",
        "if given, print the journal in this format, as flotillactl journal does",
      )
        .default("short")
        .conflicts(["since", "until", "timestamps", "json"]),
    )
    .option("--sudo", ignored)
    .option("--ssh-port <port>", ignored)
    .addHelpText(
      "after",
      `
Merges the lines from the machines of each unit's last ten placements, in the
order of their clocks. A machine that cannot be reached is named; if a unit is
placed there now, the exit status is 1. Times are written as for journalctl,
and are in this computer's time zone unless they name another.`,
    )
    .action(logs);
}
