// `flotillactl history` shows on which machines a unit has run, why it left each, and how long it was down. With
// --contents, --revision or --diff it shows the unit's earlier definitions instead.

import { type Command, Option } from "commander";
import { lossNotes, outageNotes } from "../../api/client/history-notes.ts";
import type { HistoryAnswer, HistoryEntryView } from "../../api/contract/unit.ts";
import { shortTime } from "../../api/contract/words.ts";
import { isProjectService } from "../../features/containers/decisions/project-units.ts";
import { type Comparison, comparisonIn, revisionIn } from "../../features/rollouts/commands/revision.ts";
import { formatMachine, nameColumn } from "../machines/names.ts";
import { addShowValuesOption } from "../output/diff.ts";
import { chooseColumns } from "../output/listing.ts";
import { withoutRepeatedRows } from "../output/project-rows.ts";
import { formatTable } from "../output/table.ts";
import { printJson, printLines, tell } from "../output/terminal.ts";
import { openSession } from "../session.ts";
import { expandProjects, selectUnits } from "../units/selection.ts";

export interface HistoryOptions {
  readonly fields: string;
  readonly full?: boolean;
  readonly legend: boolean;
  readonly json?: boolean;
  readonly contents?: boolean;
  readonly revision?: number;
  readonly diff?: Comparison;
}

type Column = (entry: HistoryEntryView, unit: string, isFull: boolean) => string;

const columns: Readonly<Record<string, Column>> = {
  unit: (_, unit) => unit,
  machine: ({ machine }, _, isFull) => formatMachine(machine, isFull),
  "machine-name": ({ machine }) => nameColumn(machine),
  since: ({ since }) => shortTime(since),
  until: ({ until }) => (until === null ? "-" : shortTime(until)),
  away: ({ awayMs }) => (awayMs === null ? "-" : `${(awayMs / 1000).toFixed(1)}s`),
  proof: ({ proof }) => proof ?? "-",
  why: ({ why, until }) => why ?? (until === null ? "current placement" : "-"),
};

function tellNotes(answer: HistoryAnswer): void {
  const { unit, isGlobal, stays } = answer;
  for (const note of [...lossNotes(answer), ...outageNotes(answer)]) tell(note);

  if (isGlobal) {
    tell(`Unit ${unit} is global: it runs on every eligible machine and has no placement history.`);
  } else if (stays.length === 0) {
    tell(`Unit ${unit} has never been scheduled.`);
  }
}

export function define(command: Command): void {
  addShowValuesOption(command)
    .argument("<unit...>", "units, Compose projects, or quoted glob patterns such as 'app@*'")
    .option(
      "--fields <list>",
      `columns, of: ${Object.keys(columns).join(",")}`,
      "unit,machine,since,until,away,proof,why",
    )
    .option("--contents", "list revisions instead of placements")
    .option("--revision <n>", "print the files of revision n", revisionIn)
    .addOption(
      new Option("--diff <n..m>", "compare revisions n and m; without m, compare n with the current revision")
        .argParser(comparisonIn)
        .conflicts(["revision", "json"]),
    )
    .option("-l, --full", "do not abbreviate IDs and hashes")
    .option("--no-legend", "do not print the column headers")
    .option("--json", "print a JSON array with one object per unit, oldest placement first")
    .addHelpText(
      "after",
      `
Lists the last ten placements of each unit, newest first. SINCE is when the
unit was scheduled on the machine, and UNTIL is when it was proven to have
stopped there. AWAY is the downtime before the placement, measured from the
failure, move or stop; it excludes the unit's startup time.

With --contents, lists the last ten revisions that the unit was started with.
SINCE is when the revision was deployed. STATE is current, former, "on trial"
(still being verified) or "not kept" (rolled back or replaced before it was
verified). Use flotillactl rollback to return to a revision. Secrets are never
shown.`,
    )
    .action(async (given: string[], options: HistoryOptions, self: Command) => {
      if (options.contents || options.revision || options.diff) {
        const { showContents } = await import("../../features/rollouts/commands/history.ts");
        return showContents(given, options, self);
      }

      const chosen = chooseColumns(columns, options.fields);
      const { client } = await openSession(self);
      const units = await selectUnits(client, await expandProjects(client, given, isProjectService), {
        withDestroyed: true,
      });

      const answers = await Promise.all(
        units.map(({ name }) => client.call("GET /v1/units/:name/history", { path: { name } })),
      );
      if (options.json) return printJson(answers);

      const cells = answers.map(({ unit, stays }, index) => ({
        unit: units[index],
        rows: stays
          .toReversed()
          .map((entry) => chosen.map(({ text }) => text(entry, unit, options.full ?? false))),
      }));

      const header = options.legend ? [chosen.map(({ name }) => name.toUpperCase())] : [];
      printLines(formatTable([...header, ...withoutRepeatedRows(cells, given)]));
      for (const answer of answers) tellNotes(answer);
    });
}
