import type { JournalEntry } from "./journal-entry.ts";

/** Sorts the entries of several journals by time. */
export interface Merge {
  add(entry: JournalEntry): void;
  /** Returns the entries that are due at `nowMs`, oldest first. The first result has at most the newest `lines`. */
  take(nowMs: number): JournalEntry[];
}

/** `now` is in milliseconds. Each entry waits `holdMs`, because an older one may still arrive. */
export function createMerge(lines: number, now: () => number, holdMs: number): Merge {
  const held: { readonly entry: JournalEntry; readonly atMs: number }[] = [];
  let isFirst = true;
  return {
    add: (entry) => void held.push({ entry, atMs: now() }),
    take: (nowMs) => {
      held.sort((a, b) => a.entry.timeUs - b.entry.timeUs);
      // When an entry is due, all older ones go with it.
      const last = held.findLastIndex(({ atMs }) => nowMs - atMs >= holdMs);
      const due = held.splice(0, last + 1).map(({ entry }) => entry);
      if (!isFirst || due.length === 0) return due;
      isFirst = false;
      return lines === 0 ? [] : due.slice(-lines);
    },
  };
}
