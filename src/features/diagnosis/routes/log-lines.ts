// The journal of a unit has more than the application's output: systemd and Podman write there too, and long lines are
// split. This file turns journalctl's JSON into the lines that `flotillactl logs` shows. split-lines.ts joins the
// fragments.

import { StringDecoder } from "node:string_decoder";
import {
  createLineSplitter,
  isBytes,
  type JournalEntry,
  parseEntry,
  textOf,
} from "../../../util/journal-entry.ts";
import { createKillFinder } from "../../memory/scripts/kills.ts";
import type { LogLine } from "./contract.ts";
import { createJoiner, type Fragment } from "./split-lines.ts";

/** The fields of the journal that this file reads. */
export const logFields = [
  ...["MESSAGE", "MESSAGE_ID", "PRIORITY", "SYSLOG_IDENTIFIER", "_SYSTEMD_UNIT"],
  ...["UNIT", "EXIT_STATUS", "CONTAINER_NAME", "PODMAN_EVENT"],
  ...["OBJECT_SYSTEMD_UNIT", "N_DROPPED", "CONTAINER_PARTIAL_MESSAGE", "_LINE_BREAK", "_STREAM_ID", "_PID"],
];

export interface LogFilter {
  readonly units: readonly string[];
  /** Those of the units that run a container. */
  readonly containers: readonly string[];
  /** Keeps systemd's reports of failures. */
  readonly failures: boolean;
  readonly lines: number;
  /** The journal has its newest entry first. */
  readonly isReversed: boolean;
}

const WARNING = 4;
const podmanHelpers = ["conmon", "aardvark-dns"];

/** The unit in whose log the entry belongs; undefined for what systemd and Podman say about it. */
function unitOf({ fields }: JournalEntry, filter: LogFilter): string | undefined {
  const field = (name: string): string => textOf(fields[name]);
  const [writer, subject] = [field("_SYSTEMD_UNIT"), field("UNIT")];
  if (filter.units.includes(writer)) {
    const isBesideContainer = filter.containers.includes(writer) && !field("CONTAINER_NAME");

    // Podman prints the container's ID at each start and stop. Its errors are kept.
    const isChatter =
      podmanHelpers.includes(field("SYSLOG_IDENTIFIER")) || /^[\da-f]{64}$/.test(field("MESSAGE"));
    return field("PODMAN_EVENT") || (isBesideContainer && isChatter) ? undefined : writer;
  }

  if (!filter.units.includes(subject)) return undefined;

  const isFailure = Number(field("PRIORITY")) <= WARNING || field("EXIT_STATUS") !== "";

  // A mount or a timer has no application, so systemd's lines are its log.
  const isKept = !subject.endsWith(".service") || (filter.failures && isFailure);
  return isKept ? subject : undefined;
}

const notice = (text: string): Pick<Fragment, "bytes" | "stream" | "isPartial"> => ({
  bytes: Buffer.from(`-- ${text} --`),
  stream: "",
  isPartial: false,
});

/** `killed` is the unit whose kill for lack of memory this entry proves. */
function fragmentOf(
  entry: JournalEntry,
  filter: LogFilter,
  killed: string | undefined,
): Fragment | undefined {
  const { timeUs, fields } = entry;
  const field = (name: string): string => textOf(fields[name]);
  const position = { timeUs, cursor: field("__CURSOR") };
  const limited = field("OBJECT_SYSTEMD_UNIT");
  if (field("N_DROPPED") && filter.units.includes(limited)) {
    return { ...position, unit: limited, ...notice(`journald: ${field("MESSAGE")}`) };
  }

  if (killed !== undefined && filter.units.includes(killed)) {
    return { ...position, unit: killed, ...notice("a process was killed for lack of memory") };
  }

  const unit = unitOf(entry, filter);
  if (unit === undefined) return undefined;

  const message = fields["MESSAGE"];
  return {
    ...position,
    unit,
    bytes: isBytes(message) ? Buffer.from(message) : Buffer.from(textOf(message)),
    // conmon tells stdout from stderr by the priority.
    stream: field("_STREAM_ID") || `${unit} ${field("_PID")} ${field("PRIORITY")}`,
    isPartial: field("CONTAINER_PARTIAL_MESSAGE") === "true" || field("_LINE_BREAK") === "line-max",
  };
}

/** How long a follower waits for the rest of a line. */
const SILENCE_MS = 1_000;

async function isLate(next: Promise<unknown>): Promise<boolean> {
  let timer: NodeJS.Timeout | undefined;
  const late = new Promise<boolean>((resolve) => {
    timer = setTimeout(resolve, SILENCE_MS, true);
  });
  return Promise.race([next.then(() => false), late]).finally(() => clearTimeout(timer));
}

/** The lines that each chunk of the journal completes. */
async function* batchesIn(journal: AsyncIterable<Buffer>, filter: LogFilter): AsyncGenerator<LogLine[]> {
  const decoder = new StringDecoder();
  const split = createLineSplitter();
  const joiner = createJoiner(filter.isReversed);
  const findKill = createKillFinder();
  let last = { unit: filter.units[0] ?? "", timeUs: 0 };

  const read = (line: string): LogLine[] => {
    const entry = parseEntry(line);

    // The splitter has cut the entry, so its unit and time are unknown.
    if (!entry && line.startsWith("{")) {
      return joiner.add({ ...last, ...notice("an entry of this machine's journal is too large to show") });
    }

    const fragment = entry && fragmentOf(entry, filter, findKill(entry));
    if (!fragment) return [];

    last = { unit: fragment.unit, timeUs: fragment.timeUs };
    return joiner.add(fragment);
  };

  const chunks = journal[Symbol.asyncIterator]();
  try {
    for (;;) {
      const next = chunks.next();
      if (!filter.isReversed && (await isLate(next))) yield joiner.flush();

      const { done, value } = await next;
      if (done) break;
      yield split(decoder.write(value)).flatMap(read);
    }

    yield joiner.flush();
  } finally {
    await chunks.return?.();
  }
}

/** Turns a journal in JSON into one `LogLine` per line. journalctl cannot exclude entries, so they are counted here. */
export async function* logLinesIn(journal: AsyncIterable<Buffer>, filter: LogFilter): AsyncGenerator<string> {
  let left = filter.lines;
  for await (const batch of batchesIn(journal, filter)) {
    const lines = batch.slice(0, left);
    if (lines.length > 0) yield lines.map((line) => `${JSON.stringify(line)}\n`).join("");
    left -= lines.length;
    if (left === 0) return;
  }
}
