// `flotillactl journal` prints the journals of units from their machines. Entries of several machines are merged by
// time. While following, each entry waits a moment, because an older one from another machine may still arrive.

import type { Command } from "commander";
import type { MachineRef } from "../../api/contract/common.ts";
import type { UnitView } from "../../api/contract/unit.ts";
import { isProjectService } from "../../features/containers/decisions/project-units.ts";
import { describeError, FlotillaError } from "../../util/error.ts";
import { createLineSplitter, type JournalEntry, parseEntry, textOf } from "../../util/journal-entry.ts";
import { atLeast } from "../arguments/change-options.ts";
import { exitCodes, usageError } from "../exit.ts";
import { readJournal } from "../follow.ts";
import { callMachine } from "../machines/names.ts";
import { print, show, tell } from "../output/terminal.ts";
import { openSession, type Session } from "../session.ts";
import { expandProjects, selectUnits } from "../units/selection.ts";

/** The formats of journalctl(1) in which the entries of several machines can be shown together. */
const mergedOutputs = ["short", "short-iso", "short-precise", "short-unix", "cat", "json"] as const;
type MergedOutput = (typeof mergedOutputs)[number];

/** As journalctl prints it, in this machine's time zone. */
export function formatEntry(entry: JournalEntry, output: MergedOutput): string {
  if (output === "json") return entry.line;

  const message = textOf(entry.fields["MESSAGE"]);
  if (output === "cat") return message;

  const { fields } = entry;
  const name = textOf(fields["SYSLOG_IDENTIFIER"] ?? fields["_COMM"] ?? "unknown");
  const pid = fields["_PID"] ?? fields["SYSLOG_PID"];
  const process = pid === undefined ? name : `${name}[${textOf(pid)}]`;
  const start = `${formatTime(entry.timeUs, output)} ${textOf(fields["_HOSTNAME"])} ${process}: `;

  return start + message.replaceAll("\n", `\n${" ".repeat(start.length)}`);
}

const months = ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"];
const twoDigits = (number: number) => String(number).padStart(2, "0");

function formatTime(timeUs: number, output: Exclude<MergedOutput, "cat" | "json">): string {
  const micros = String(timeUs % 1_000_000).padStart(6, "0");
  if (output === "short-unix") return `${Math.floor(timeUs / 1_000_000)}.${micros}`;

  const date = new Date(timeUs / 1000);
  const time = [date.getHours(), date.getMinutes(), date.getSeconds()].map(twoDigits).join(":");
  if (output === "short-iso") {
    const offset = -date.getTimezoneOffset();
    const zone = `${offset < 0 ? "-" : "+"}${twoDigits(Math.floor(Math.abs(offset) / 60))}${twoDigits(Math.abs(offset) % 60)}`;
    return `${date.getFullYear()}-${twoDigits(date.getMonth() + 1)}-${twoDigits(date.getDate())}T${time}${zone}`;
  }

  const day = `${months[date.getMonth()]} ${twoDigits(date.getDate())} ${time}`;
  return output === "short-precise" ? `${day}.${micros}` : day;
}

/** Sorts the entries of several journals by time. */
interface Merge<Entry> {
  add(entry: Entry): void;
  /** Returns the entries that are due at `nowMs`, oldest first. The first result has at most the newest `lines`. */
  take(nowMs: number): Entry[];
}

/** `now` is in milliseconds. Each entry waits `waitMs`, because an older one may still arrive. */
export function createMerge<Entry extends { readonly timeUs: number }>(
  lines: number,
  now: () => number,
  waitMs: number,
): Merge<Entry> {
  const buffered: { readonly entry: Entry; readonly atMs: number }[] = [];
  let isFirst = true;
  return {
    add: (entry) => void buffered.push({ entry, atMs: now() }),
    take: (nowMs) => {
      buffered.sort((a, b) => a.entry.timeUs - b.entry.timeUs);

      // When an entry is due, all older ones go with it.
      const last = buffered.findLastIndex(({ atMs }) => nowMs - atMs >= waitMs);
      const due = buffered.splice(0, last + 1).map(({ entry }) => entry);
      if (!isFirst || due.length === 0) return due;

      isFirst = false;
      return lines === 0 ? [] : due.slice(-lines);
    },
  };
}

interface JournalOptions {
  readonly lines: number;
  readonly tail?: number;
  readonly follow?: boolean;
  readonly output: string;
}

/** How long an entry waits for an older one from another machine. journald alone takes a quarter of a second to deliver. */
export const reorderMs = 500;

/** How often entries that have waited long enough are printed. */
export const flushMs = 100;

export async function showJournals(
  given: readonly string[],
  options: JournalOptions,
  command: Command,
): Promise<void> {
  const session = await openSession(command);
  const names = await expandProjects(
    session.client,
    given,
    (unit) => isProjectService(unit) && unit.observed.length > 0,
  );

  const sources = journalSources(await selectUnits(session.client, names, { withDestroyed: true }));
  const [first, ...others] = sources;
  if (first === undefined) return;

  const { output, follow = false } = options;
  const lines = options.tail ?? options.lines;
  if (others.length === 0) {
    const query = { units: first.units, machine: first.machine.id, lines, output, follow };
    return readJournal(session, query, () => (chunk) => show(chunk));
  }

  const merged = mergedOutputs.find((known) => known === output);
  if (merged === undefined) {
    throw usageError(
      `output format ${output} cannot merge the journals of ${sources.length} machines`,
      `use one of ${mergedOutputs.join(", ")}, or select units on a single machine`,
    );
  }

  await showMerged(session, sources, { lines, follow, output: merged });
}

/** Prints the entries in the order of the machines' clocks. If one machine fails, the others are still shown. */
async function showMerged(
  session: Session,
  sources: readonly Source[],
  { lines, follow, output }: { lines: number; follow: boolean; output: MergedOutput },
): Promise<void> {
  const { clock, signal } = session;
  const merge = createMerge<JournalEntry>(lines, clock.now, follow ? reorderMs : 0);

  const flush = () => {
    for (const entry of merge.take(clock.now())) print(formatEntry(entry, output));
  };

  const timer = follow ? setInterval(flush, flushMs) : undefined;

  const read = async ({ machine, units }: Source): Promise<void> => {
    const query = { units, machine: machine.id, lines, output: "json", follow };
    const reading = readJournal(session, query, () => {
      const split = createLineSplitter();
      return (chunk) => {
        for (const entry of split(chunk).map(parseEntry)) if (entry !== undefined) merge.add(entry);
      };
    });

    await reading.catch((error) => {
      if (signal.aborted) throw error;

      // Reported immediately, because the other journals may never end.
      tell(`Error: cannot read the journal on ${callMachine(machine)}: ${describeError(error)}`);
      process.exitCode = exitCodes.failed;
    });
  };

  try {
    await Promise.all(sources.map(read));
  } finally {
    clearInterval(timer);
    for (const entry of merge.take(Number.POSITIVE_INFINITY)) print(formatEntry(entry, output));
  }
}

export function define(command: Command): void {
  command
    .argument("[unit...]", "units, Compose projects, or quoted glob patterns such as 'app@*'")
    .option("-n, --lines <n>", "number of recent lines to show", atLeast(0), 10)
    .option("--tail <n>", "the same as --lines", atLeast(0))
    .option("-f, --follow", "keep printing new lines")
    .option(
      "-o, --output <format>",
      `journalctl output format; for several machines, one of ${mergedOutputs.join(", ")}`,
      "short",
    )
    .option("--sudo", "ignored; accepted for compatibility with fleetctl")
    .option("--ssh-port <port>", "ignored; accepted for compatibility with fleetctl")
    .addHelpText(
      "after",
      `
Entries from several units or machines are merged in chronological order.`,
    )
    .action(showJournals);
}

/** A machine, and the units whose journal it has. */
interface Source {
  readonly machine: MachineRef;
  readonly units: readonly string[];
}

/** The machines with the journals of these units, each machine once. @throws FlotillaError `unit-not-loaded` */
function journalSources(units: readonly UnitView[]): Source[] {
  const byId = new Map<string, { machine: MachineRef; units: string[] }>();
  for (const unit of units) {
    const machines = unit.machine ? [unit.machine] : unit.observed.map(({ machine }) => machine);
    if (machines.length === 0) {
      throw new FlotillaError("unit-not-loaded", `Unit ${unit.name} does not appear to be loaded.`, {
        hint: "run flotillactl list-unit-files to see its state",
      });
    }

    for (const machine of machines) {
      const source = byId.get(machine.id) ?? { machine, units: [] };
      source.units.push(unit.name);
      byId.set(machine.id, source);
    }
  }

  return [...byId.values()];
}
