// The cluster keeps the recent definitions of each unit as numbered revisions. This file shows them for `flotillactl
// history`.

import type { Command } from "commander";
import { shortTime } from "../../../api/contract/words.ts";
import { formatContents } from "../../../cli/commands/cat.ts";
import type { HistoryOptions } from "../../../cli/commands/history.ts";
import { chooseColumns, formatHash } from "../../../cli/output/listing.ts";
import { withoutRepeatedRows } from "../../../cli/output/project-rows.ts";
import { formatTable } from "../../../cli/output/table.ts";
import { printJson, printLines, show } from "../../../cli/output/terminal.ts";
import { openSession } from "../../../cli/session.ts";
import { expandProjects, selectUnits } from "../../../cli/units/selection.ts";
import { isProjectService } from "../../containers/decisions/project-units.ts";
import type { RevisionsAnswer, RevisionView } from "../routes/hooks.ts";
import { revisionNotFound } from "../state/revisions.ts";
import { differenceOfRevisions, isCurrent } from "./revision.ts";
import { describeRevision } from "./revision-state.ts";

type Column = (revision: RevisionView, unit: string, isFull: boolean) => string;

const columns: Readonly<Record<string, Column>> = {
  unit: (_, unit) => unit,
  revision: ({ number }) => String(number),
  since: ({ since }) => (since === null ? "-" : shortTime(since)),
  hash: ({ hash }, _, isFull) => formatHash(hash, isFull),
  state: describeRevision,
};

/** Lists the revisions of units, prints one revision of each, or compares two. */
export async function showContents(
  given: readonly string[],
  options: HistoryOptions,
  self: Command,
): Promise<void> {
  const { revision, diff, json } = options;
  const isDefault = self.getOptionValueSource("fields") === "default";
  const chosen = chooseColumns(columns, isDefault ? Object.keys(columns).join(",") : options.fields);
  const { client } = await openSession(self);
  const hasText = revision !== undefined || diff !== undefined;

  // Each unit numbers its own revisions, so a number cannot apply to a whole project.
  const units = await selectUnits(
    client,
    hasText ? given : await expandProjects(client, given, isProjectService),
  );

  const answers = await Promise.all(
    units.map(({ name }) =>
      client.call("GET /v1/units/:name/revisions", { path: { name }, query: { text: hasText || undefined } }),
    ),
  );

  if (diff) {
    for (const answer of answers) {
      printLines(differenceOfRevisions(answer.unit, find(answer, diff.from), find(answer, diff.to)));
    }
  } else if (revision !== undefined) {
    const found = answers.map((answer) => ({ unit: answer.unit, ...find(answer, revision) }));
    if (json) printJson(found);
    else for (const each of found) show(formatContents(each.unit, each));
  } else if (json) {
    printJson(answers);
  } else {
    const cells = answers.map(({ unit, revisions }, index) => ({
      unit: units[index],
      rows: revisions
        .toReversed()
        .map((one) => chosen.map(({ text }) => text(one, unit, options.full ?? false))),
    }));

    const header = options.legend ? [chosen.map(({ name }) => name.toUpperCase())] : [];
    printLines(formatTable([...header, ...withoutRepeatedRows(cells, given)]));
  }
}

/** Without a number, finds the current revision. @throws FlotillaError `revision-not-found` */
function find({ unit, revisions }: RevisionsAnswer, wanted: number | undefined): RevisionView {
  const found = revisions.find((one) => (wanted === undefined ? isCurrent(one) : one.number === wanted));
  if (!found) throw revisionNotFound(unit, wanted, revisions);
  return found;
}
