// The leader does not keep the output of health checks. To tell a user why a check fails, this file runs its command
// once more, and returns what that prints.

import type { Leading } from "../../../api/routes/leading.ts";
import { FlotillaError } from "../../../util/error.ts";
import { runningPlacement } from "../../health/decisions/health.ts";
import type { CheckAnswer } from "./contract.ts";

/** A user is waiting for the answer. */
const LIMIT_MS_MAX = 5_000;

const notRun: CheckAnswer = { failure: null, wasRun: false };

/** Finds out why a unit does not pass its health check. */
export async function explainCheck({ leader, machineRequests }: Leading, name: string): Promise<CheckAnswer> {
  const { state, catalog } = leader.view;
  const unit = catalog.get(name);
  if (!unit) throw new FlotillaError("unit-not-found", `no such unit: ${name}`);

  const machine = state.machines.get(state.placements.get(name)?.machine ?? "");
  const checked = leader.healthChecks.of(name);
  if (!machine || !unit.flotilla.health || !checked || checked.health === "healthy") return notRun;

  // A container that others depend on waits for its first successful check in ExecStartPost=.
  const isAwaited =
    unit.compose && leader.controllers.get(machine.id)?.units?.of(name).state?.sub === "start-post";
  if (!isAwaited && !runningPlacement(leader.situation(), name)) return notRun;

  const { check, timeoutMs } = unit.flotilla.health;
  if (check.kind !== "exec") {
    const command = `${check.kind}:${check.port}${check.kind === "http" ? check.path : ""}`;
    return checked.reason === null
      ? notRun
      : { ...notRun, failure: { command, reason: checked.reason, output: [] } };
  }

  const failure = await machineRequests.reportCheck(machine, {
    command: check.command,
    limitMs: Math.min(timeoutMs, LIMIT_MS_MAX),
    hasSecret: /^(HealthCmd|PodmanArgs="?--health-cmd)=.*(?<!\$)\$\{/m.test(unit.text),
  });

  return { failure, wasRun: true };
}
