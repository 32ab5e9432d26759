// flotillad's log. Records go to the journal with fields of their own, so that they can be filtered by unit or machine.
// Node cannot write to the journal's socket, so this file tries a native package, then a helper process, and last
// stderr.

import { spawn } from "node:child_process";
import { fstatSync } from "node:fs";
import type { Socket } from "node:net";
import type { Fields, Log, Severity } from "../util/log.ts";
import { shellScript } from "../util/shell-script.ts";

/** A log record without control characters. */
interface JournalRecord {
  /** syslog's number. */
  readonly priority: number;
  readonly message: string;
  readonly fields: Readonly<Record<string, string>>;
}

export type Writer = (record: JournalRecord) => void;

const plainLine = ({ priority, message }: JournalRecord): string => `<${priority}>${message}`;

/** Writes the `<N>` prefix that journald reads from a stream. A stream cannot carry fields. */
const writeToStderr: Writer = (record) => void process.stderr.write(`${plainLine(record)}\n`);

/** Writes through the systemd-journald package; undefined if it is absent or was compiled for another Node. */
async function openNativeWriter(): Promise<Writer | undefined> {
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

/** syslog's numbers (sd-daemon(3)). */
const priorities: Readonly<Record<Severity, number>> = { error: 3, warning: 4, notice: 5, info: 6, debug: 7 };

/** Logs to the journal, with FLOTILLA_* fields, if stderr is connected to it; else to stderr. */
export async function openLog(): Promise<Log> {
  // The variable alone proves nothing, because it is inherited across redirections (systemd.exec(5)).
  const { dev, ino } = fstatSync(process.stderr.fd);
  if (process.env["JOURNAL_STREAM"] !== `${dev}:${ino}`) return logTo(writeToStderr);
  return logTo((await openNativeWriter()) ?? openLoggerWriter());
}

/** Debug records need FLOTILLAD_DEBUG. The message repeats the fields, because journalctl does not show them by default. */
export function logTo(write: Writer): Log {
  const least = process.env["FLOTILLAD_DEBUG"] === undefined ? priorities.info : priorities.debug;
  return (severity, message, fields = {}) => {
    const priority = priorities[severity];
    if (priority > least) return;
    write({ priority, message: inOneLine(`${message}${inWords(fields)}`), fields: journalFields(fields) });
  };
}

/** Text from a machine must not look like another record. */
export const inOneLine = (text: string): string =>
  text.replace(/(?<!\s)\s*\n\s*/g, " | ").replace(/(?!\t)\p{Cc}/gu, "?");

function journalFields(fields: Fields): Record<string, string> {
  const pairs = Object.entries(fields)
    .filter(([, value]) => value !== undefined)
    .map(([key, value]) => [`FLOTILLA_${key.toUpperCase()}`, inOneLine(String(value))]);
  return { SYSLOG_IDENTIFIER: "flotillad", ...Object.fromEntries(pairs) };
}

function inWords(fields: Fields): string {
  const pairs = Object.entries(fields).filter(([, value]) => value !== undefined);
  return pairs.length === 0 ? "" : ` [${pairs.map(([key, value]) => `${key}=${value}`).join(" ")}]`;
}
