// Only one apply at a time may change a unit. This file waits until the cluster admits this one, and makes the plan
// again if another apply has changed the cluster meanwhile.

import type { UnitView } from "../../../api/contract/unit.ts";
import { tell } from "../../../cli/output/terminal.ts";
import type { Session } from "../../../cli/session.ts";
import { followRollout, rolloutsOver } from "../../rollouts/commands/follow.ts";
import { claimedName } from "../state.ts";
import { type Admission, type AdmissionRequest, whileAdmitted } from "./admission.ts";
import type { DirectorySurvey } from "./survey.ts";

type TurnOptions = Omit<AdmissionRequest, "units">;

const namesIn = ({ units, plan }: DirectorySurvey): string[] =>
  [...units.map(({ unit }) => unit), ...plan.removed].map(({ name }) => name);

/** Waits for other applies of the same units and for what they have begun. Then runs `work` with a survey that is up to date. */
export async function takeTurn(
  session: Session,
  options: TurnOptions,
  takeSurvey: () => Promise<DirectorySurvey>,
  work: (session: Session, found: DirectorySurvey) => Promise<void>,
): Promise<void> {
  let found = await takeSurvey();

  for (let isDone = false; !isDone;) {
    const claimed = new Set(namesIn(found).map(claimedName));

    const attempt = async ({ session, hasWaited, awaitMigrations }: Admission): Promise<boolean> => {
      const hadRollouts = await awaitRollouts(session, found, options);
      const hadMigrations = !options.isTakingOver && (await awaitMigrations());
      if (hasWaited || hadRollouts || hadMigrations || (await isOutdated(session, found, claimed))) {
        found = await takeSurvey();
      }

      // The other apply may have added units that this one prunes.
      if (!namesIn(found).every((name) => claimed.has(claimedName(name)))) return false;
      await work(session, found);
      return true;
    };

    isDone = await whileAdmitted(session, { ...options, units: [...claimed] }, attempt);
  }
}

/** Another apply can begin and end while this one reads its directory. */
async function isOutdated(
  { client }: Session,
  { known }: DirectorySurvey,
  claimed: ReadonlySet<string>,
): Promise<boolean> {
  const summarize = (units: readonly UnitView[]): string =>
    JSON.stringify(
      units
        .filter(({ name }) => claimed.has(claimedName(name)))
        .map(({ name, hash, files = [], desired, rests }) => [name, hash, files, desired, rests]),
    );

  return summarize(known) !== summarize((await client.units({ text: true })).units);
}

/** Waits for the rollouts that an earlier command began, because they still change the units. Returns whether there were any. */
async function awaitRollouts(
  session: Session,
  { units }: DirectorySurvey,
  { isTakingOver, timeoutMs }: TurnOptions,
): Promise<boolean> {
  const names = units.map(({ unit }) => unit.name);
  const rollouts = await rolloutsOver(session.client, names);
  for (const rollout of rollouts) {
    const { name, status } = rollout;
    if (isTakingOver && status === "updating") {
      tell(`Cancelling the rollout of ${name}`);
      await session.client.call("DELETE /v1/rollouts/:name", { path: { name } });
    } else {
      tell(`Waiting for the rollout of ${name}, which is in progress`);
    }

    await followRollout(session, rollout, timeoutMs);
  }

  return rollouts.length > 0;
}
