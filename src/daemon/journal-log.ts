import { fstatSync } from "node:fs";
import type { Fields, Log, Severity } from "../util/log.ts";
import { openLoggerWriter, openNativeWriter, type Writer, writeToStderr } from "./journal-writer.ts";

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
  text.replace(/\s*\n\s*/g, " | ").replace(/(?!\t)\p{Cc}/gu, "?");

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
