import { type Command, Option } from "commander";
import type { HistoryAnswer, StayView } from "../../api/contract/history.ts";
import { type Comparison, comparisonIn, revisionIn } from "../arguments/revision.ts";
import { chooseColumns } from "../output/listing.ts";
import { formatMachine, nameColumn } from "../output/machine-name.ts";
import { formatTable } from "../output/table.ts";
import { print, tell } from "../output/terminal.ts";
import { openSession } from "../session.ts";
import { selectUnits } from "../units/selection.ts";

export interface HistoryOptions {
  readonly fields: string;
  readonly full?: boolean;
  readonly legend: boolean;
  readonly json?: boolean;
  readonly contents?: boolean;
  readonly revision?: number;
  readonly diff?: Comparison;
}

/** To the second: `2026-01-31T12:00:00Z`. */
export const shortTime = (text: string) => text.replace(/\.\d+Z$/, "Z");

type Column = (stay: StayView, unit: string, isFull: boolean) => string;

const columns: Readonly<Record<string, Column>> = {
  unit: (_, unit) => unit,
  machine: ({ machine }, _, isFull) => formatMachine(machine, isFull),
  "machine-name": ({ machine }) => nameColumn(machine),
  since: ({ since }) => shortTime(since),
  until: ({ until }) => (until === null ? "-" : shortTime(until)),
  away: ({ awayMs }) => (awayMs === null ? "-" : `${(awayMs / 1000).toFixed(1)}s`),
  proof: ({ proof }) => proof ?? "-",
  why: ({ why, until }) => why ?? (until === null ? "it is there" : "-"),
};

function show(
  answers: readonly HistoryAnswer[],
  chosen: ReturnType<typeof chooseColumns<Column>>,
  { full = false, legend }: HistoryOptions,
): void {
  const rows = answers.flatMap(({ unit, stays }) =>
    stays.toReversed().map((stay) => chosen.map(({ text }) => text(stay, unit, full))),
  );
  const header = legend ? [chosen.map(({ name }) => name.toUpperCase())] : [];
  for (const line of formatTable([...header, ...rows])) print(line);
  for (const { unit, isGlobal, stays } of answers) {
    for (const { since, missingMs } of stays.toReversed())
      if (missingMs)
        tell(
          `Unit ${unit} lacks ${(missingMs / 1000).toFixed(1)} s of writes since ${shortTime(since)}: its snapshot was so old.`,
        );
    if (isGlobal) tell(`Unit ${unit} is global: it is on every machine that fits, and has no history.`);
    else if (stays.length === 0) tell(`Unit ${unit} was on no machine yet.`);
  }
}

export function define(command: Command): void {
  command
    .argument("<unit...>", "names of units, or quoted patterns of them")
    .option(
      "--fields <list>",
      `columns, of: ${Object.keys(columns).join(",")}`,
      "unit,machine,since,until,away,proof,why",
    )
    .option("--contents", "list the contents that a unit ran with, instead of where it was")
    .option("--revision <n>", "print these contents whole", revisionIn)
    .addOption(
      new Option("--diff <n..m>", "print the difference of two contents; n alone: to the present ones")
        .argParser(comparisonIn)
        .conflicts(["revision", "json"]),
    )
    .option("-l, --full", "do not shorten ids and hashes")
    .option("--no-legend", "do not print the column headers")
    .option("--json", "print a JSON array with one object a unit, its stays oldest first")
    .addHelpText(
      "after",
      "\nThe newest stay comes first. SINCE is when the unit was placed there, UNTIL when it was proven to have left.\n" +
        "AWAY is how long it had been away when it was placed: since its former machine was suspected, or its move was\n" +
        "agreed on, or it was stopped; starting it comes on top. The last ten stays of a unit are kept.\n\n" +
        "With --contents, SINCE is when the unit got the contents. The last ten that it was started with are kept, and\n" +
        "flotillactl rollback brings them back. Secrets are never shown.",
    )
    .action(async (given: string[], options: HistoryOptions, self: Command) => {
      if (options.contents || options.revision || options.diff) {
        const { showContents } = await import("../units/history-contents.ts");
        return showContents(given, options, self);
      }
      const chosen = chooseColumns(columns, options.fields);
      const { client } = await openSession(self);
      const units = await selectUnits(client, given);
      const answers = await Promise.all(units.map(({ name }) => client.history(name)));
      if (options.json) print(JSON.stringify(answers, null, 2));
      else show(answers, chosen, options);
    });
}
