// Sometimes an apply must remove a unit before it can submit the one that takes its place. This file removes such
// units, and submits their definitions again if the apply then fails.

import type { UnitView } from "../../../api/contract/unit.ts";
import { tell } from "../../../cli/output/terminal.ts";
import type { Session } from "../../../cli/session.ts";
import type { UnitFailure } from "../../../cli/units/wait.ts";
import { describeError } from "../../../util/error.ts";
import type { Change, Plan } from "./plan.ts";
import { displacedBy } from "./planned-requests.ts";
import { nameOf } from "./stages.ts";
import { inheritedBy, planRestoration, planReturn, stillWanted } from "./succession.ts";
import { reach, setStates } from "./unit-states.ts";

export async function remove(session: Session, units: readonly UnitView[], timeoutMs: number): Promise<void> {
  if (units.length === 0) return;
  await session.client.destroy({ names: units.map(nameOf) });
  await reach(session, units.map(nameOf), "gone", timeoutMs);
}

/** Removed units that make room for new ones. */
interface Replacement {
  /** Stops all of them, and destroys those whose address or data are taken over. */
  begin(): Promise<void>;
  /** Restarts the stopped units that none of these changes replaces. */
  narrow(changes: readonly Change[]): Promise<void>;
  /** After a failure, brings back the units whose successors have not taken over. */
  undo(done: readonly Change[], failures: readonly UnitFailure[]): Promise<void>;
  /** The removed units that still exist. */
  remaining(): readonly UnitView[];
}

/** Returns the ID of the apply, if the cluster has kept any definitions for it. */
async function keepDefinitions(
  { client, connection }: Session,
  units: readonly UnitView[],
): Promise<string | undefined> {
  const id = connection.headers?.["flotilla-apply"];
  if (id === undefined || units.length === 0) return undefined;

  await client.call("POST /v1/applies/:id/keep", { path: { id }, body: { names: units.map(nameOf) } });
  return id;
}

export function createReplacement(session: Session, plan: Plan, timeoutMs: number): Replacement {
  const { client } = session;
  let stopped = displacedBy(plan);
  let destroyed: readonly UnitView[] = [];
  let applyId: string | undefined;

  const begin = async (): Promise<void> => {
    if (plan.removed.length === 0) return;

    const predecessors = [...inheritedBy(plan).keys()];
    const wanted = stillWanted(plan);
    applyId = await keepDefinitions(session, predecessors);
    await setStates(session, stopped, () => "inactive");

    const stopping = stopped.map(nameOf).filter((name) => !wanted.has(name));
    await reach(session, stopping, "inactive", timeoutMs);
    stopped = stopped.filter((unit) => !predecessors.includes(unit));
    destroyed = predecessors;
    await remove(session, predecessors, timeoutMs);
  };

  const narrow = async (changes: readonly Change[]): Promise<void> => {
    if (stopped.length === 0) return;

    const { returning, leaving } = planReturn(plan, changes, stopped);
    stopped = stopped.filter((unit) => !returning.includes(unit));

    // A successor may not have been submitted.
    const submitted = leaving.length > 0 ? (await client.units({ names: leaving })).units : [];
    await setStates(session, submitted, () => "inactive");
    await setStates(session, returning, ({ desired }) => desired);
  };

  const restore = async (
    id: string,
    done: readonly Change[],
    failures: readonly UnitFailure[],
  ): Promise<void> => {
    const present = (await client.units({ text: true })).units.filter(({ isDestroyed }) => !isDestroyed);
    const { returning, leaving } = planRestoration(plan, present, failures);
    if (returning.length === 0) return;

    // A unit is gone only once its end is proven.
    await remove(session, leaving, timeoutMs);
    await client.call("POST /v1/applies/:id/restore", {
      path: { id },
      body: { names: returning.map(nameOf) },
    });

    await setStates(session, returning, ({ desired }) => desired);
    destroyed = destroyed.filter((unit) => !returning.includes(unit));
    await narrow(done.filter(({ name }) => !leaving.some((unit) => unit.name === name)));
    tell(`Restored: ${returning.map(nameOf).join(", ")}`);

    const launched = returning.filter(({ desired }) => desired === "launched");
    await reach(session, launched.map(nameOf), "launched", timeoutMs);
  };

  const undo: Replacement["undo"] = async (done, failures) => {
    if (applyId !== undefined && destroyed.length > 0 && !session.signal.aborted) {
      await restore(applyId, done, failures).catch((error) =>
        tell(`Cannot go back: ${describeError(error)}`),
      );
    }

    if (destroyed.length > 0) {
      tell(`Removed: ${destroyed.map(nameOf).join(", ")}; to go back, apply the former files with --prune`);
    }

    if (!session.signal.aborted) await narrow(done);
  };

  return { begin, narrow, undo, remaining: () => plan.removed.filter((unit) => !destroyed.includes(unit)) };
}
