// Reads a machine's memory over the leader's connection.

import type { BindOperation } from "../../../core/machine/link.ts";
import { runScript } from "../../../core/machine/script.ts";
import type { Connection } from "../../../core/machine/ssh/ssh.ts";
import type { ScriptHooks } from "../../../core/reconcile/hooks.ts";
import { FlotillaError } from "../../../util/error.ts";
import { parseEntry } from "../../../util/journal-entry.ts";
import { shellScript } from "../../../util/shell-script.ts";
import { REPORTED_MS, type Reading } from "../decisions/readings.ts";
import { createKillFinder, EARLYOOM_UNIT, isEarlyoomKill, killFields, killMatches } from "./kills.ts";

export const memoryScript = (): string =>
  shellScript("features/memory/scripts/read-memory.sh", {
    RECENT_SECONDS: REPORTED_MS / 1000,
    KILL_MATCHES: killMatches.join(" "),
    KILL_FIELDS: killFields.join(","),
    EARLYOOM_UNIT,
  });

/** Kills are searched for unless the machine's count equals `knownKills`. Rejects with "memory-unknown", and as `runScript` does. */
async function readMemory(
  connection: Connection,
  units: readonly string[],
  knownKills: number | undefined,
): Promise<Reading> {
  const { stdout } = await runScript(connection, {
    shell: "bash",
    text: memoryScript(),
    name: "flotilla-memory",
    args: [String(knownKills ?? "unknown"), ...units],
    failure: { code: "memory-unknown" },
  });

  return parseReading(stdout);
}

/** @throws FlotillaError `memory-unknown` if the output lacks the machine's figures */
export function parseReading(output: string): Reading {
  const values = new Map<string, number>();
  const units = new Map<string, number>();
  const kills = new Map<string, number>();
  const findKill = createKillFinder();
  let hasEarlyoomKilled = false;

  for (const line of output.split("\n")) {
    const entry = parseEntry(line);
    const [key = "", value, unit = ""] = line.split(" ");
    if (entry) {
      hasEarlyoomKilled ||= isEarlyoomKill(entry);

      const name = findKill(entry);
      if (name !== undefined) {
        const agoMs = Math.max(0, (values.get("now") ?? 0) - entry.timeUs) / 1000;
        kills.set(name, Math.min(agoMs, kills.get(name) ?? agoMs));
      }
    } else if (key === "unit") {
      units.set(unit, Number(value));
    } else {
      values.set(key, Number(value));
    }
  }

  const totalBytes = values.get("MemTotal");
  const availableBytes = values.get("MemAvailable");
  if (!totalBytes || availableBytes === undefined) {
    throw new FlotillaError("memory-unknown", "/proc/meminfo lacks MemTotal or MemAvailable");
  }

  const killCount = values.get("kills") ?? 0;
  const wasExhausted = values.has("exhausted") || hasEarlyoomKilled;
  return { totalBytes, availableBytes, killCount, wasExhausted, units, kills };
}

const operations = (bind: BindOperation) => ({ readMemory: bind(readMemory, 1) });

declare module "../../../core/machine/link.ts" {
  interface MachineOperations extends ReturnType<typeof operations> {}
}

export const hooks: ScriptHooks = { operations };
