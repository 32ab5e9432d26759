// Shows how a unit on this host differs from the one in the cluster, in the format of `diff -u`. The output may end up
// in the log of a CI job, so it masks secrets, unless the user has given --show-values.

import type { Command } from "commander";
import { type StructuredPatchHunk as Hunk, structuredPatch } from "diff";
import type { UnitView } from "../../api/contract/unit.ts";
import { type Attachment, placeOfAttachment } from "../../core/unit/attachment.ts";
import { maskSecrets } from "../../core/unit/secrets.ts";
import type { LocalUnit } from "../units/local-unit.ts";

/** Bounds the running time, which is quadratic in the number of changed lines. Beyond it, all lines are shown as changed. */
const CHANGED_LINES_MAX = 1_000;

/** Marks a last line without a newline, because the library misplaces its own note. No UTF-8 text has a lone surrogate. */
const NO_NEWLINE = "\ud800";

let showsValues = false;

/** Adds --show-values, which applies to every diff that the command prints. */
export const addShowValuesOption = (command: Command): Command =>
  command
    .option(
      "--show-values",
      "do not mask Environment= values and passwords in diffs; Secret= files stay hidden",
    )
    .on("option:show-values", () => {
      showsValues = true;
    });

/** Masks two versions of a text. A changed secret is marked, because its two lines would otherwise look the same. */
export function maskVersions(before: string, after: string): [string, string] {
  if (showsValues) return [before, after];

  const former = new Map<string, string[]>();
  const old = maskSecrets(before, (name, secret) => {
    former.set(name, [...(former.get(name) ?? []), secret]);
    return "***";
  });

  const fresh = maskSecrets(after, (name, secret) =>
    former.get(name)?.includes(secret) === false ? "***(changed)" : "***",
  );

  return [old, fresh];
}

/** The difference of two texts as `diff -u` prints it, but with secrets masked; empty when there is none. */
export function unifiedDiff(before: string, after: string, beforeName: string, afterName: string): string[] {
  if (before === after) return [];

  // The real texts are compared, so that a line shows as changed even if only its secret has.
  const hunks = hunksOf(terminated(before), terminated(after));
  const [old = [], fresh = []] = maskVersions(before, after).map((text) => terminated(text).split("\n"));

  return [`--- ${beforeName}`, `+++ ${afterName}`, ...hunks.flatMap((hunk) => formatHunk(hunk, old, fresh))];
}

/** Takes the hunk's lines from the masked texts. */
function formatHunk(hunk: Hunk, old: readonly string[], fresh: readonly string[]): string[] {
  const lines = [`@@ -${range(hunk.oldStart, hunk.oldLines)} +${range(hunk.newStart, hunk.newLines)} @@`];
  let [oldIndex, freshIndex] = [hunk.oldStart - 1, hunk.newStart - 1];

  for (const [sign] of hunk.lines.filter((line) => !line.startsWith("\\"))) {
    const line = (sign === "-" ? old[oldIndex] : fresh[freshIndex]) ?? "";
    lines.push(sign + line.replace(NO_NEWLINE, "\n\\ No newline at end of file"));

    if (sign !== "+") oldIndex++;
    if (sign !== "-") freshIndex++;
  }

  return lines;
}

const terminated = (text: string): string =>
  text === "" || text.endsWith("\n") ? text : `${text}${NO_NEWLINE}\n`;

function hunksOf(before: string, after: string): Hunk[] {
  const patch = structuredPatch("", "", before, after, "", "", {
    context: 3,
    maxEditLength: CHANGED_LINES_MAX,
  });
  if (patch) return patch.hunks;

  const signed = (sign: string, text: string) =>
    text
      .split("\n")
      .slice(0, -1)
      .map((line) => sign + line);

  const [removed, added] = [signed("-", before), signed("+", after)];
  return [
    {
      oldStart: 1,
      oldLines: removed.length,
      newStart: 1,
      newLines: added.length,
      lines: [...removed, ...added],
    },
  ];
}

/** `3,7`; a single line is `3`; an empty range names the line before it. */
function range(start: number, count: number): string {
  if (count === 1) return String(start);
  return `${count === 0 ? start - 1 : start},${count}`;
}

/** How a unit of this host differs from what the cluster has, as `diff -u` prints it; empty: it does not. */
export const differenceOf = ({ unit, source }: LocalUnit, known: UnitView | undefined): string[] => [
  ...unifiedDiff(known?.text ?? "", unit.text, `cluster/${unit.name}`, source),
  ...differenceOfFiles(unit.name, known?.files ?? [], unit.attachments, ["cluster/", ""]),
];

type Shown = Omit<Attachment, "text"> & {
  readonly text?: string | undefined;
  /** Of a secret: the first revision that has the same one. */
  readonly sameAs?: number | undefined;
};

/**
 * The differences of drop-ins and files. Of secrets it shows only that they were added or removed, or that revisions have others.
 * `prefixes` come before the names of the files on both sides.
 */
export function differenceOfFiles(
  unit: string,
  before: readonly Shown[],
  after: readonly Shown[],
  [old, fresh]: readonly [string, string],
): string[] {
  const places = new Set([...before, ...after].map((file) => placeOfAttachment(unit, file)));
  return [...places].sort().flatMap((place) => {
    // A file may have become a secret because its contents should never have been shown.
    const isHidden = [...before, ...after].some(
      (one) => one.isSecret && placeOfAttachment(unit, one) === place,
    );

    const textIn = (files: readonly Shown[]): string => {
      const file = files.find((one) => placeOfAttachment(unit, one) === place);
      if (!file || !isHidden) return file?.text ?? "";
      if (!file.isSecret) return "(not secret, contents hidden)\n";

      return file.sameAs === undefined ? "(secret)\n" : `(secret, same as in revision ${file.sameAs})\n`;
    };

    return unifiedDiff(textIn(before), textIn(after), `${old}${place}`, `${fresh}${place}`);
  });
}
