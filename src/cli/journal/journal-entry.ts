/** One entry of a machine's journal, as `journalctl --output=json` writes it on one line. */
export interface JournalEntry {
  /** Microseconds since the epoch, on the machine's clock. */
  readonly timeUs: number;
  readonly line: string;
  readonly fields: Readonly<Record<string, unknown>>;
}

/** Returns undefined if the line is no entry. */
export function parseEntry(line: string): JournalEntry | undefined {
  try {
    const fields: Record<string, unknown> = JSON.parse(line);
    const timeUs = Number(fields["__REALTIME_TIMESTAMP"]);
    return Number.isFinite(timeUs) ? { timeUs, line, fields } : undefined;
  } catch {
    return undefined;
  }
}

/** The formats of journalctl(1) in which the entries of several machines can be shown together. */
export const mergedOutputs = ["short", "short-iso", "short-precise", "short-unix", "cat", "json"] as const;
export type MergedOutput = (typeof mergedOutputs)[number];

/** As journalctl prints it, in this machine's time zone. */
export function formatEntry(entry: JournalEntry, output: MergedOutput): string {
  if (output === "json") return entry.line;
  const message = textOf(entry.fields["MESSAGE"]);
  if (output === "cat") return message;
  const { fields } = entry;
  const name = textOf(fields["SYSLOG_IDENTIFIER"] ?? fields["_COMM"] ?? "unknown");
  const pid = fields["_PID"] ?? fields["SYSLOG_PID"];
  const process = pid === undefined ? name : `${name}[${textOf(pid)}]`;
  const start = `${formatTime(entry.timeUs, output)} ${textOf(fields["_HOSTNAME"])} ${process}: `;
  return start + message.replaceAll("\n", `\n${" ".repeat(start.length)}`);
}

/** journalctl writes a value that is not UTF-8 as an array of bytes, and a repeated field as an array of values. */
function textOf(value: unknown): string {
  if (!Array.isArray(value)) return value === null || value === undefined ? "" : String(value);
  if (value.every((byte) => typeof byte === "number")) return Buffer.from(value).toString("utf8");
  return textOf(value[0]);
}

const months = ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"];
const two = (number: number) => String(number).padStart(2, "0");

function formatTime(timeUs: number, output: Exclude<MergedOutput, "cat" | "json">): string {
  const micros = String(timeUs % 1_000_000).padStart(6, "0");
  if (output === "short-unix") return `${Math.floor(timeUs / 1_000_000)}.${micros}`;
  const date = new Date(timeUs / 1000);
  const time = [date.getHours(), date.getMinutes(), date.getSeconds()].map(two).join(":");
  if (output === "short-iso") {
    const offset = -date.getTimezoneOffset();
    const zone = `${offset < 0 ? "-" : "+"}${two(Math.floor(Math.abs(offset) / 60))}${two(Math.abs(offset) % 60)}`;
    return `${date.getFullYear()}-${two(date.getMonth() + 1)}-${two(date.getDate())}T${time}${zone}`;
  }
  const day = `${months[date.getMonth()]} ${two(date.getDate())} ${time}`;
  return output === "short-precise" ? `${day}.${micros}` : day;
}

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
