// A command that waits for a unit would stay silent while the unit's health check fails. This file runs the check once
// on the user's behalf, and prints its output.

import type { Client } from "../../api/client/client.ts";
import type { UnitView } from "../../api/contract/unit.ts";
import { describeCheck } from "../../features/diagnosis/commands/service-state.ts";
import type { CheckAnswer } from "../../features/diagnosis/routes/contract.ts";
import { describeError, hasCode } from "../../util/error.ts";
import { tell } from "../output/terminal.ts";

export const awaitsCheck = ({ health, observed }: UnitView): boolean =>
  Boolean(health) &&
  health?.status !== "healthy" &&
  observed.some(({ active, sub }) => active === "active" || sub === "start-post");

/** Runs a unit's health check once. Undefined, usually after a warning, if that is not possible. */
export async function runCheck(client: Client, name: string): Promise<CheckAnswer | undefined> {
  try {
    return await client.call("GET /v1/units/:name/check", { path: { name } });
  } catch (error) {
    if (!hasCode(error, "interrupted")) {
      tell(`Warning: cannot run the health check of ${name}: ${describeError(error)}`);
    }

    return undefined;
  }
}

/** Most starts are over sooner, and their first checks are expected to fail. */
const PATIENCE_MS = 7_000;

/** Each check is an SSH login, and the replicas of a service fail alike. */
const UNITS_MAX = 3;

export interface CheckReporter {
  /** Replaces the units that are awaited. An empty list ends the reports. */
  watch(names: readonly string[]): void;
}

/** Tells once for each unit why its health check keeps a command waiting. */
export function createCheckReporter(client: Client): CheckReporter {
  const timers = new Map<string, NodeJS.Timeout>();
  let reports = 0;
  let queue = Promise.resolve();

  const report = async (name: string): Promise<void> => {
    if (!timers.has(name) || reports >= UNITS_MAX) return;

    const { failure, wasRun } = (await runCheck(client, name)) ?? {};

    // A command is never repeated, because an idle release would then seem to be working.
    if (failure === null && !wasRun) return timers.has(name) ? schedule(name) : undefined;

    reports++;
    if (failure && timers.has(name)) {
      tell(describeCheck(`Waiting for the health check of ${name}`, failure).join("\n"));
    }
  };

  const schedule = (name: string): void => {
    clearTimeout(timers.get(name));
    timers.set(
      name,
      setTimeout(() => (queue = queue.then(() => report(name))), PATIENCE_MS),
    );
  };

  return {
    watch: (names) => {
      const awaited = new Set(names);
      for (const [name, timer] of timers) {
        if (awaited.delete(name)) continue;
        clearTimeout(timer);
        timers.delete(name);
      }

      for (const name of awaited) schedule(name);
    },
  };
}
