import type { UnitView } from "../../api/contract/unit.ts";
import { type Attachment, placeOfAttachment } from "../../core/unit/attachment.ts";
import { maskUrlCredentials } from "../../util/error.ts";
import type { LocalUnit } from "../units/local-unit.ts";

/** Lines of context around a change, as in diff -u. */
const contextLines = 3;
/** With more pairs of lines than this, everything is shown as changed, because a warning need not be minimal. */
const maxPairs = 4_000_000;

interface Edit {
  readonly sign: " " | "-" | "+";
  readonly line: string;
}

/** The difference of two texts as `diff -u` prints it, but without passwords in URLs; empty when there is none. */
export function unifiedDiff(before: string, after: string, beforeName: string, afterName: string): string[] {
  if (before === after) return [];
  const edits = diffLines(splitLines(before), splitLines(after));
  const hunks = hunksOf(edits);
  return hunks.length === 0
    ? []
    : [`--- ${beforeName}`, `+++ ${afterName}`, ...hunks.flat().map(maskUrlCredentials)];
}

/** A last line that lacks its end is another line, and says so. */
function splitLines(text: string): string[] {
  const lines = text.split("\n");
  const rest = lines.pop();
  return rest === "" ? lines : [...lines, `${rest}\n\\ No newline at end of file`];
}

/** By the longest common subsequence. */
function diffLines(before: readonly string[], after: readonly string[]): Edit[] {
  const width = after.length + 1;
  const isHuge = before.length * after.length > maxPairs;
  // common[i * width + j]: how many lines before[i..] and after[j..] have in common.
  const common = new Uint32Array(isHuge ? 0 : (before.length + 1) * width);
  const at = (i: number, j: number) => common[i * width + j] ?? 0;
  for (let i = before.length - 1; !isHuge && i >= 0; i--)
    for (let j = after.length - 1; j >= 0; j--)
      common[i * width + j] =
        before[i] === after[j] ? at(i + 1, j + 1) + 1 : Math.max(at(i + 1, j), at(i, j + 1));

  const edits: Edit[] = [];
  let i = 0;
  let j = 0;
  while (i < before.length || j < after.length) {
    const [old, fresh] = [before[i], after[j]];
    if (old !== undefined && old === fresh) {
      edits.push({ sign: " ", line: old });
      i++;
      j++;
    } else if (old !== undefined && (fresh === undefined || at(i + 1, j) >= at(i, j + 1))) {
      edits.push({ sign: "-", line: old });
      i++;
    } else if (fresh !== undefined) {
      edits.push({ sign: "+", line: fresh });
      j++;
    }
  }
  return edits;
}

/** Groups changes with their context. Changes whose contexts touch form one hunk. */
function hunksOf(edits: readonly Edit[]): string[][] {
  const isNear = edits.map((_, index) =>
    edits.slice(Math.max(0, index - contextLines), index + contextLines + 1).some(({ sign }) => sign !== " "),
  );
  const hunks: string[][] = [];
  let lines = { old: 1, fresh: 1 };
  for (let start = 0; start < edits.length; ) {
    let end = start;
    while (end < edits.length && isNear[end] === isNear[start]) end++;
    const part = edits.slice(start, end);
    const counts = {
      old: part.filter(({ sign }) => sign !== "+").length,
      fresh: part.filter(({ sign }) => sign !== "-").length,
    };
    if (isNear[start])
      hunks.push([
        `@@ -${range(lines.old, counts.old)} +${range(lines.fresh, counts.fresh)} @@`,
        ...part.map(({ sign, line }) => sign + line),
      ]);
    lines = { old: lines.old + counts.old, fresh: lines.fresh + counts.fresh };
    start = end;
  }
  return hunks;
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
