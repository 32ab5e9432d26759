import type {
  StorageObservation,
  StorageQuestion,
} from "../../../../src/features/volumes/scripts/shared-directories.ts";

/** A directory as storageScript finds it: machines that have the same object share it. */
export interface Directory {
  readonly inode: string;
  readonly marks: Set<string>;
  isReadOnly: boolean;
  /** On a disk of one machine. */
  readonly isOwn: boolean;
  changedAt: string;
}

let count = 1_000;

export const directory = (more: Partial<Directory> = {}): Directory => {
  const inode = String(count++);
  return { inode, marks: new Set(), isReadOnly: false, isOwn: false, changedAt: `in ${inode}`, ...more };
};

export function lookInto(
  found: Directory | undefined,
  { verb, mark }: Pick<StorageQuestion, "verb" | "mark">,
  isMounted: boolean,
): StorageObservation {
  if (!found) return { kind: "missing" };

  const { marks, isOwn, inode } = found;
  if (verb === "mark" && mark !== null && !found.isReadOnly && !marks.has(mark)) {
    marks.add(mark);
    found.changedAt = `with ${mark}`;
  }

  return {
    ...{ kind: "there", isMounted, isOwn, inode, changedAt: found.changedAt },
    isMarked: mark !== null && marks.has(mark),
    found: [...marks].sort()[0] ?? null,
  };
}
