import { spawn } from "node:child_process";
import type { Socket } from "node:net";
import { shellScript } from "../util/shell-script.ts";

/** A log record without control characters. */
export interface JournalRecord {
  /** syslog's number. */
  readonly priority: number;
  readonly message: string;
  readonly fields: Readonly<Record<string, string>>;
}
export type Writer = (record: JournalRecord) => void;

const plainLine = ({ priority, message }: JournalRecord): string => `<${priority}>${message}`;

/** Writes the `<N>` prefix that journald reads from a stream. A stream cannot carry fields. */
export const writeToStderr: Writer = (record) => void process.stderr.write(`${plainLine(record)}\n`);

/** Writes through the systemd-journald package; undefined if it is absent or was compiled for another Node. */
export async function openNativeWriter(): Promise<Writer | undefined> {
  const name = "systemd-journald";
  const loaded = await import(name).catch(() => undefined);
  if (loaded === undefined) return undefined;
  const methods = ["emerg", "alert", "crit", "err", "warning", "notice", "info", "debug"];
  return ({ priority, message, fields }) => loaded.default[methods[priority] ?? "info"](message, fields);
}

const BACKLOG_RECORDS_MAX = 10_000;

/**
 * Writes through Perl or logger(1), because Node cannot open the journal's datagram socket. logger takes one record for each run,
 * and a fork blocks the event loop, so a shell starts it. Records that the shell cannot take go to stderr.
 */
export function openLoggerWriter(socket = "/run/systemd/journal/socket"): Writer {
  const script = shellScript("daemon/journal-writer.sh");
  // The shell must not inherit the high priority of flotillad.
  const shell = spawn("nice", ["-n", "18", "bash", "--norc", "-c", script, "journal-writer", socket], {
    stdio: ["pipe", process.stderr, "ignore"],
  });
  const warn = ({ message }: Error): void =>
    writeToStderr({ priority: 4, message: `logging without journal fields: ${message}`, fields: {} });
  shell.on("error", warn).unref();
  (shell.stdin as Socket).on("error", warn).unref();
  const backlog = new Set<JournalRecord>();
  process.once("exit", () => {
    for (const record of backlog) writeToStderr(record);
  });
  return (record) => {
    if (!shell.stdin.writable || backlog.size >= BACKLOG_RECORDS_MAX) return writeToStderr(record);
    const fields = Object.entries({
      ...record.fields,
      MESSAGE: record.message,
      PRIORITY: record.priority,
      SYSLOG_PID: process.pid,
      // logger may exit before journald looks up its unit. `journalctl -u` also matches the unit of this process.
      OBJECT_PID: process.pid,
    });
    const line = [plainLine(record), ...fields.map((field) => field.join("="))].join("\x1f");
    shell.stdin.write(`${line}\n`, (error) => {
      backlog.delete(record);
      if (error) writeToStderr(record);
    });
    if (shell.stdin.writableLength > 0) backlog.add(record);
  };
}
