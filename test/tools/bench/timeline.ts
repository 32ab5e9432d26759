import type { Machine } from "../rig/rig.ts";

/** The journals of all machines, with the milliseconds since `fromMs`. */
export async function timeline(
  machines: readonly Machine[],
  fromMs: number,
  untilMs: number,
): Promise<string> {
  const range = [`--since=@${fromMs / 1000}`, `--until=@${untilMs / 1000}`];
  const lines: string[] = [];
  for (const machine of machines) {
    for (const line of (await machine.exec("journalctl", "-qo", "short-unix", ...range)).trim().split("\n")) {
      lines.push(line.replace(/^[\d.]+/, (at) => (1000 * Number(at) - fromMs).toFixed().padStart(6)));
    }
  }

  return lines.sort().join("\n");
}
