import type { UnitView } from "../../api/contract/unit.ts";
import { type Attachment, placeOfAttachment } from "../../core/unit/attachment.ts";
import type { LocalUnit } from "../units/local-unit.ts";
import { unifiedDiff } from "./diff.ts";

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
