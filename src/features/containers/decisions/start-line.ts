// The ExecStart= line that Quadlet generates. Its words keep their quotes and escapes, so that they can be written back.

export const START_LINE = /^ExecStart=[^\n]*/m;

/** Other spaces, such as the ideographic one, are letters to systemd and Quadlet. */
export const START_WORD = /"(?:\\.|[^"\\])*"|[^ \t\r\n]+/g;

export const startWordsOf = (text: string): string[] => START_LINE.exec(text)?.[0].match(START_WORD) ?? [];

interface VolumeWord {
  readonly source: string;
  readonly target: string;
  readonly options: readonly string[];
  /** The position in the word at which an option can be added; undefined if the word is only partly understood. */
  readonly end: number | undefined;
}

/** Parses `--volume=SOURCE:TARGET[:OPTIONS]`, or the same value after `-v`. */
export function parseVolumeWord(word: string, previous: string | undefined): VolumeWord | undefined {
  const isQuoted = word.startsWith('"');
  const open = isQuoted ? word.replace(/"$/, "") : word;
  const [parsed, flag, source, target = "", options] =
    /^"?(--volume=)?([^:]+):([^:]+)(?::([\w,]+))?/.exec(word) ?? [];
  if (source === undefined || (!flag && previous !== "-v")) return undefined;

  const isWhole = parsed?.startsWith(open) && !open.endsWith(":") && (!isQuoted || open !== word);
  return {
    source,
    target: target.replace(/"$/, ""),
    options: options?.split(",") ?? [],
    end: isWhole ? open.length : undefined,
  };
}
