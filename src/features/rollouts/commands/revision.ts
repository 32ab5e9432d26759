// Parses the revision numbers on a command line, and shows the difference between two revisions of a unit.

import { InvalidArgumentError } from "commander";
import { differenceOfFiles, unifiedDiff } from "../../../cli/output/diff.ts";
import type { RevisionView } from "../routes/hooks.ts";

/** Two revisions to compare. `to` defaults to the current one. */
export interface Comparison {
  readonly from: number;
  readonly to: number | undefined;
}

/** @throws InvalidArgumentError */
export function revisionIn(text: string): number {
  if (/^[1-9]\d{0,8}$/.test(text)) return Number(text);

  throw new InvalidArgumentError(
    "Expected a revision number; flotillactl history --contents lists the revisions.",
  );
}

/** `2..3`, as git writes it, or `2`. @throws InvalidArgumentError */
export function comparisonIn(text: string): Comparison {
  const [from = "", to, ...others] = text.split("..");
  if (others.length > 0) throw new InvalidArgumentError("Expected one revision, or a range such as 2..3.");
  return { from: revisionIn(from), to: to === undefined || to === "" ? undefined : revisionIn(to) };
}

/** The status "trial" means that the revision is current, but its verification has not ended. */
export const isCurrent = ({ status }: RevisionView): boolean => status === "current" || status === "trial";

/** The difference of two revisions with all their files, as `diff -u` prints it; empty when there is none. */
export function differenceOfRevisions(unit: string, before: RevisionView, after: RevisionView): string[] {
  const [old, fresh] = [`revision-${before.number}/`, `revision-${after.number}/`];
  return [
    ...unifiedDiff(before.text ?? "", after.text ?? "", old + unit, fresh + unit),
    ...differenceOfFiles(unit, before.files ?? [], after.files ?? [], [old, fresh]),
  ];
}
