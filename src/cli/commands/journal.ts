import type { Command } from "commander";
import type { MachineRef } from "../../api/contract/common.ts";
import type { UnitView } from "../../api/contract/unit.ts";
import { describeError, FlotillaError } from "../../util/error.ts";
import { atLeast } from "../arguments/change-options.ts";
import { readJournal } from "../connection/keep-following.ts";
import { exitCodes, usageError } from "../exit.ts";
import {
  createMerge,
  formatEntry,
  type MergedOutput,
  mergedOutputs,
  parseEntry,
} from "../journal/journal-entry.ts";
import { callMachine } from "../output/machine-name.ts";
import { print, show, tell } from "../output/terminal.ts";
import { openSession, type Session } from "../session.ts";
import { selectUnits } from "../units/selection.ts";

interface JournalOptions {
  readonly lines: number;
  readonly follow?: boolean;
  readonly output: string;
}

/** How long an entry waits for an older one from another machine. journald alone takes a quarter of a second to deliver. */
const holdMs = 500;
/** How often entries that have waited long enough are printed. */
const flushMs = 100;

async function showJournals(
  given: readonly string[],
  options: JournalOptions,
  command: Command,
): Promise<void> {
  const session = await openSession(command);
  const sources = journalSources(await selectUnits(session.client, given));
  const [first, ...others] = sources;
  if (first === undefined) return;
  const { lines, output, follow = false } = options;
  if (others.length === 0) {
    const query = { units: first.units, machine: first.machine.id, lines, output, follow };
    return readJournal(session, query, () => (chunk) => show(chunk));
  }
  const merged = mergedOutputs.find((known) => known === output);
  if (merged === undefined)
    throw usageError(
      `output format ${output} cannot merge the journals of ${sources.length} machines`,
      `use one of ${mergedOutputs.join(", ")}, or select units on a single machine`,
    );
  await showMerged(session, sources, { lines, follow, output: merged });
}

/** Prints the entries in the order of the machines' clocks. If one machine fails, the others are still shown. */
async function showMerged(
  session: Session,
  sources: readonly Source[],
  { lines, follow, output }: { lines: number; follow: boolean; output: MergedOutput },
): Promise<void> {
  const { clock, signal } = session;
  const merge = createMerge(lines, clock.now, follow ? holdMs : 0);
  const flush = () => {
    for (const entry of merge.take(clock.now())) print(formatEntry(entry, output));
  };
  const timer = follow ? setInterval(flush, flushMs) : undefined;
  const read = async ({ machine, units }: Source): Promise<void> => {
    const query = { units, machine: machine.id, lines, output: "json", follow };
    const reading = readJournal(session, query, () => {
      let rest = "";
      return (chunk) => {
        const parts = (rest + chunk).split("\n");
        rest = parts.pop() ?? "";
        for (const entry of parts.map(parseEntry)) if (entry !== undefined) merge.add(entry);
      };
    });
    await reading.catch((error) => {
      if (signal.aborted) throw error;
      // Said at once, because the others may go on for ever.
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
    .argument("[unit...]", "unit names, or quoted glob patterns such as 'app@*'")
    .option("-n, --lines <n>", "number of recent lines to show", atLeast(0), 10)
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
    const machines = unit.isGlobal
      ? unit.observed.map(({ machine }) => machine)
      : [unit.machine ?? []].flat();
    if (machines.length === 0)
      throw new FlotillaError("unit-not-loaded", `Unit ${unit.name} does not appear to be loaded.`, {
        hint: "run flotillactl list-unit-files to see its state",
      });
    for (const machine of machines) {
      const source = byId.get(machine.id) ?? { machine, units: [] };
      source.units.push(unit.name);
      byId.set(machine.id, source);
    }
  }
  return [...byId.values()];
}
