import { readFileSync } from "node:fs";
import { fileURLToPath } from "node:url";

/** One command of fleetctl and what it did, as it was recorded. */
export interface Recorded {
  readonly section: number;
  /** As a scenario would write it: with flotillactl, and `GET /path` for what was sent by hand over the socket. */
  readonly command: string;
  readonly lines: readonly string[];
}

const file = fileURLToPath(new URL("fleet-transcripts.txt", import.meta.url));

/** fleet's transcripts; pages of help are cut out. */
export function readFleet(): Recorded[] {
  const recorded: Recorded[] = [];
  let section = -1;
  for (const block of readFileSync(file, "utf8").trimEnd().split("\n\n")) {
    const [head = "", ...lines] = block.split("\n");
    const number = /^######## (\d+)\. /.exec(head)?.[1];
    if (number !== undefined) section = Number(number);
    if (head.startsWith("$ ")) recorded.push({ section, ...translated(head.slice(2), lines) });
  }

  return recorded;
}

function translated(command: string, lines: readonly string[]): Pick<Recorded, "command" | "lines"> {
  const [, method, path] = /printf '([A-Z]+) (\S+) HTTP/.exec(command) ?? [];
  if (method === undefined || path === undefined) {
    return { command: asWritten(command), lines: lines.map((line) => line.trimEnd()) };
  }

  const body = /b='([^']*)'/.exec(command)?.[1] ?? "";
  return { command: `${method} ${path} ${body}`.trim(), lines: httpLines(lines) };
}

/** A command in one form: without the recorder's shell and directory, and without quotes; a request as it is. */
export const asWritten = (command: string): string =>
  /^(GET|PUT|DELETE) /.test(command)
    ? command
    : command
        .replace(/^sh -c /, "")
        .replace(/\bfleetctl\b/g, "flotillactl")
        .replaceAll("/root/", "")
        .replace(/['"]/g, "");

/** An answer by hand: the status, the media type where there is a body, and the body. */
function httpLines(lines: readonly string[]): string[] {
  const out = lines.map((line) => line.replace(/^stdout\| /, ""));
  const status = /^HTTP\/1\.0 (\d+)/.exec(out[0] ?? "")?.[1] ?? "";
  const type = /^Content-Type: (.*)$/.exec(out.find((line) => line.startsWith("Content-Type")) ?? "")?.[1];
  const body = out.slice(out.findIndex((line) => line === "stdout|" || line === "") + 1, -1).join("\n");

  return answerLines(Number(status), type, body);
}

/** How a scenario writes an answer of the API. */
export function answerLines(status: number, type: string | undefined, body: string): string[] {
  const head = `stdout| ${[status, ...(body === "" || type === undefined ? [] : [type])].join(" ")}`;
  return [head, ...(body === "" ? [] : [`stdout| ${inOrder(body)}`]), `rc=${status < 400 ? 0 : 1}`];
}

/** JSON with its keys in order, so that only what it says counts. */
function inOrder(body: string): string {
  const ordered = (value: unknown): unknown => {
    if (Array.isArray(value)) return value.map(ordered);
    if (typeof value !== "object" || value === null) return value;

    return Object.fromEntries(
      Object.entries(value)
        .sort(([a], [b]) => (a < b ? -1 : 1))
        .map(([key, each]) => [key, ordered(each)]),
    );
  };

  try {
    return JSON.stringify(ordered(JSON.parse(body)));
  } catch {
    return body.replaceAll("\n", "\nstdout| ");
  }
}
