// conmon stores a long line as several entries of 8 KiB, and journald as several of LineMax=.

import type { LogLine } from "./contract.ts";

/** A line, or a part of one. A split may be within a character, so the text is not decoded yet. */
export interface Fragment extends Omit<LogLine, "message"> {
  readonly bytes: Buffer;
  /** Identifies the output of one process or container. */
  readonly stream: string;
  /** The line continues in the next entry of its stream. */
  readonly isPartial: boolean;
}

/** Beyond these limits a line is shown in pieces. Escaped as JSON, a piece stays below the limit of `createLineSplitter`. */
const BUFFERED_BYTES_MAX = 2 ** 19;
const BUFFERED_LINES_MAX = 1_000;
const BUFFERED_US_MAX = 5_000_000;

export interface Joiner {
  /** Returns the lines that are complete now. */
  add(fragment: Fragment): LogLine[];
  /** Returns the remaining lines as they are. */
  flush(): LogLine[];
}

const join = (first: Fragment, second: Fragment): Fragment => ({
  ...second,
  bytes: Buffer.concat([first.bytes, second.bytes]),
});

/** A joined line has the position of its last part. With `isReversed`, the newest fragment comes first. */
export function createJoiner(isReversed: boolean): Joiner {
  const buffered: { fragment: Fragment }[] = [];

  /** The line of each stream that may still grow. */
  const open = new Map<string, { fragment: Fragment }>();
  let bufferedBytes = 0;

  function buffer(fragment: Fragment): void {
    const earlier = open.get(fragment.stream);
    bufferedBytes += fragment.bytes.length;

    if (earlier && isReversed && fragment.isPartial) {
      earlier.fragment = join(fragment, earlier.fragment);
      return;
    }

    const line = { fragment };
    if (earlier && !isReversed) {
      line.fragment = join(earlier.fragment, fragment);
      const index = buffered.indexOf(earlier);
      buffered.splice(index, 1);

      // A reader that resumed from one of these would miss the beginning of the line.
      for (const between of buffered.slice(index)) {
        between.fragment = { ...between.fragment, cursor: undefined };
      }
    }

    buffered.push(line);

    // In reverse, only the preceding entry tells whether a line is complete.
    if (isReversed || fragment.isPartial) open.set(fragment.stream, line);
    else open.delete(fragment.stream);
  }

  function release(mayWait: (fragment: Fragment) => boolean): LogLine[] {
    const lines: LogLine[] = [];
    for (let first = buffered[0]; first; first = buffered[0]) {
      const { unit, timeUs, cursor, bytes, stream } = first.fragment;
      if (open.get(stream) === first) {
        if (mayWait(first.fragment)) break;
        open.delete(stream);
      }

      buffered.shift();
      bufferedBytes -= bytes.length;
      lines.push({ unit, timeUs, message: bytes.toString().replace(/\r?\n$/, ""), cursor });
    }

    return lines;
  }

  return {
    add: (fragment) => {
      buffer(fragment);
      return release(
        ({ timeUs }) =>
          bufferedBytes < BUFFERED_BYTES_MAX &&
          buffered.length < BUFFERED_LINES_MAX &&
          Math.abs(fragment.timeUs - timeUs) < BUFFERED_US_MAX,
      );
    },
    flush: () => release(() => false),
  };
}
