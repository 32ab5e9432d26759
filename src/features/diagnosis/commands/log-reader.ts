// Reads the log lines of services from the API. `flotillactl logs` prints them, and other commands use the last ones to
// explain why a service has failed.

import type { Client, RequestArgument } from "../../../api/client/client.ts";
import type { Session } from "../../../cli/session.ts";
import { createLineSplitter } from "../../../util/journal-entry.ts";
import type { LogLine } from "../routes/contract.ts";

type LogsQuery = RequestArgument<"GET /v1/logs">[0]["query"];

export function streamLogs(client: Client, query: LogsQuery, onLine: (line: LogLine) => void): Promise<void> {
  const split = createLineSplitter();

  const read = (chunk: string): void => {
    for (const line of split(chunk)) onLine(JSON.parse(line));
  };

  return client.stream("GET /v1/logs", read, { query });
}

/** The most recent lines on one machine, oldest first. */
export async function readLogs(client: Client, query: LogsQuery): Promise<LogLine[]> {
  const lines: LogLine[] = [];
  await streamLogs(client, query, (line) => lines.push(line));
  return lines.reverse();
}

const LAST_LINES = 15;

/** What a failing service wrote last, and how it ended. A line that each attempt repeats appears once. */
export async function lastOutputOf(
  session: Session,
  unit: string,
  machine: string,
): Promise<readonly string[]> {
  const lines = await readLogs(session.client, { unit, machine, lines: LAST_LINES, failures: true });
  return lines
    .flatMap(({ message }) => message.split("\n"))
    .filter((text, index, all) => text.trim() !== "" && all.lastIndexOf(text) === index);
}
