// The members carry out a rollout by themselves. The commands that begin one use this file to watch it: it prints each
// step as it ends, and turns a failed rollout into an error.

import type { Client } from "../../../api/client/client.ts";
import { ExplainedInterruption } from "../../../cli/exit.ts";
import { follow } from "../../../cli/follow.ts";
import { callMachine } from "../../../cli/machines/names.ts";
import { print } from "../../../cli/output/terminal.ts";
import type { Session } from "../../../cli/session.ts";
import { createCheckReporter } from "../../../cli/units/checks.ts";
import { sharesFailure } from "../../../cli/units/earlier-sentences.ts";
import { throwOnFailures } from "../../../cli/units/failures.ts";
import { confirmInForce, superseded } from "../../../cli/units/request.ts";
import { failuresAmong, type UnitFailure } from "../../../cli/units/wait.ts";
import { FlotillaError } from "../../../util/error.ts";
import type { RolloutView } from "../routes/hooks.ts";

type StepView = RolloutView["steps"][number];

const POLL_MS = 150;

export const isInProgress = ({ status }: RolloutView): boolean =>
  status === "updating" || status === "reverting";

export const rolloutsOver = async (client: Client, units: readonly string[]): Promise<RolloutView[]> =>
  (await client.call("GET /v1/rollouts")).rollouts.filter(
    (one) => isInProgress(one) && one.units.some((unit) => units.includes(unit)),
  );

const describeStep = ({ units, machine }: StepView): string =>
  `${units.join(", ")}${machine ? ` on ${callMachine(machine)}` : ""}`;

export function describeActivity({ steps, waitsFor }: RolloutView): string {
  if (waitsFor.length > 0) return `waiting for ${waitsFor.join(", ")}`;
  const current = steps.find(({ status }) => status === "draining" || status === "verifying");
  return current ? `${current.status} ${describeStep(current)}` : "";
}

/**
 * Prints the steps of a rollout as they end, and returns its final state. `timeoutMs` applies to each step.
 * The command that began the rollout passes the units that must stay `launched`.
 * @throws FlotillaError `timed-out`, `interrupted`, `request-superseded`
 */
export async function followRollout(
  session: Session,
  first: RolloutView,
  timeoutMs: number,
  launched?: readonly string[],
): Promise<RolloutView> {
  const { client, clock } = session;
  const continuation = `the rollout of ${first.name} continues in the background`;
  const hint = `follow it with flotillactl rollout status --wait, or revert it with flotillactl rollout cancel ${first.name}`;
  const checks = createCheckReporter(client);
  const printed = new Set<string>();
  let confirmed: number | undefined;

  try {
    return await follow<RolloutView>(clock, { pauseMs: POLL_MS, timeoutMs }, async () => {
      const { rollouts, revision } = await client.call("GET /v1/rollouts");
      const rollout = rollouts.find(({ id }) => id === first.id);
      if (!rollout) {
        throw new FlotillaError(
          "rollout-not-found",
          `another command has replaced the rollout of ${first.name}`,
        );
      }

      for (const line of linesOf(rollout).filter((one) => !printed.has(one))) {
        printed.add(line);
        print(line);
      }

      if (launched && revision !== confirmed) {
        if (rollout.replaced) throw superseded("replaced", rollout.replaced);
        if (rollout.reason === "cancelled") throw superseded("cancelled the rollout of", rollout.name);

        await confirmInForce(client, { names: launched, goal: "launched" });
        confirmed = revision;
      }

      if (!isInProgress(rollout)) return { result: rollout };

      checks.watch(rollout.steps.find(({ status }) => status === "verifying")?.units ?? []);
      const activity = describeActivity(rollout);

      const onTimeout = (): never => {
        throw new FlotillaError(
          "timed-out",
          `still ${activity} after ${timeoutMs / 1000} s; ${continuation}`,
          {
            hint,
          },
        );
      };

      return { progress: activity, stage: activity, onTimeout };
    });
  } catch (error) {
    if (!(error instanceof FlotillaError) || error.code !== "interrupted") throw error;
    throw new ExplainedInterruption(continuation, hint);
  } finally {
    checks.watch([]);
  }
}

function linesOf({ kind, reason, steps }: RolloutView): string[] {
  const verb = kind === "restart" ? "Restarted" : reason === null ? "Updated" : "Rolled back";
  const verbs: Partial<Record<StepView["status"], string>> = {
    done: verb,
    skipped: "Skipped",
    "rolled-back": "Could not update",
  };

  return steps.flatMap((step, index) =>
    verbs[step.status] ? `${verbs[step.status]} ${describeStep(step)} (${index + 1} of ${steps.length})` : [],
  );
}

export const rolloutFailed = ({ name, kind, reason }: RolloutView): FlotillaError =>
  new FlotillaError(
    "rollout-failed",
    `the ${kind === "restart" ? "rolling restart" : "rollout"} of ${name} failed: ${reason}`,
    {
      hint: "to see the logs, run flotillactl journal UNIT",
    },
  );

/** The units that a failed rollout has rolled back, as they are now. */
export const failuresOf = (
  session: Session,
  rollout: RolloutView,
  timeoutMs: number,
): Promise<UnitFailure[]> =>
  failuresAmong(session, rollout.units, (unit) => sharesFailure(unit, rollout), timeoutMs);

/** Follows a rollout to its end. @throws FlotillaError `replace-undone`, `rollout-failed` */
export async function completeRollout(
  session: Session,
  begun: RolloutView | null,
  timeoutMs: number,
  launched: readonly string[],
): Promise<void> {
  if (!begun) return;

  const rollout = await followRollout(session, begun, timeoutMs, launched);
  const undone = rollout.steps.flatMap(({ status, units }) => (status === "rolled-back" ? units : []));
  await throwOnFailures(session, await failuresAmong(session, undone, () => true, timeoutMs), timeoutMs);
  if (rollout.status !== "failed") return;

  await throwOnFailures(session, await failuresOf(session, rollout, timeoutMs), timeoutMs);
  throw rolloutFailed(rollout);
}

/** Follows a cancelled release until its units are rolled back. @throws FlotillaError `request-superseded` */
export async function completeReversal(
  session: Session,
  begun: RolloutView,
  timeoutMs: number,
): Promise<void> {
  const { name, steps } = await followRollout(session, begun, timeoutMs);
  if (steps.some(({ status }) => status === "pending")) throw superseded("cancelled the rollback of", name);
}
