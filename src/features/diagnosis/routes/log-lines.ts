import { StringDecoder } from "node:string_decoder";
import { createLineSplitter, type JournalEntry, parseEntry, textOf } from "../../../util/journal-entry.ts";
import type { LogLine } from "./contract.ts";

/** The fields of the journal that this file reads. */
export const logFields = [
  ...["MESSAGE", "PRIORITY", "SYSLOG_IDENTIFIER", "_SYSTEMD_UNIT"],
  ...["UNIT", "EXIT_STATUS", "CONTAINER_NAME", "PODMAN_EVENT"],
];

export interface LogFilter {
  readonly units: readonly string[];
  /** Those of the units that run a container. */
  readonly containers: readonly string[];
  /** Keeps systemd's reports of failures. */
  readonly failures: boolean;
  readonly lines: number;
}

const WARNING = 4;
const podmanHelpers = ["conmon", "aardvark-dns"];

/** The entry as a line of an application; undefined for what systemd and Podman say about it. */
function logLineOf({ timeUs, fields }: JournalEntry, filter: LogFilter): LogLine | undefined {
  const field = (name: string): string => textOf(fields[name]);
  const message = field("MESSAGE").replace(/\r?\n$/, "");
  const [writer, subject] = [field("_SYSTEMD_UNIT"), field("UNIT")];
  if (filter.units.includes(writer)) {
    const isBesideContainer = filter.containers.includes(writer) && !field("CONTAINER_NAME");
    // Podman prints the container's ID at each start and stop. Its errors are kept.
    const isChatter = podmanHelpers.includes(field("SYSLOG_IDENTIFIER")) || /^[\da-f]{64}$/.test(message);
    return field("PODMAN_EVENT") || (isBesideContainer && isChatter)
      ? undefined
      : { unit: writer, timeUs, message };
  }
  if (!filter.units.includes(subject)) return undefined;
  const isFailure = Number(field("PRIORITY")) <= WARNING || field("EXIT_STATUS") !== "";
  // A mount or a timer has no application, so systemd's lines are its log.
  const isKept = !subject.endsWith(".service") || (filter.failures && isFailure);
  return isKept ? { unit: subject, timeUs, message } : undefined;
}

/** Turns a journal in JSON into one `LogLine` per line. journalctl cannot exclude entries, so they are counted here. */
export async function* logLinesIn(journal: AsyncIterable<Buffer>, filter: LogFilter): AsyncGenerator<string> {
  const [decoder, split] = [new StringDecoder(), createLineSplitter()];
  let left = filter.lines;
  for await (const chunk of journal) {
    const lines = split(decoder.write(chunk))
      .flatMap((line) => parseEntry(line) ?? [])
      .flatMap((entry) => logLineOf(entry, filter) ?? [])
      .slice(0, left);
    if (lines.length > 0) yield lines.map((line) => `${JSON.stringify(line)}\n`).join("");
    left -= lines.length;
    if (left === 0) return;
  }
}
