import type { LeaderContext } from "../../../core/leader/context.ts";
import { resultOf } from "../../../core/leader/propose.ts";
import { createQueue, type LeaderComponent } from "../../../core/leader/queue.ts";
import { FlotillaError } from "../../../util/error.ts";
import { decideCreation } from "../decisions.ts";
import { volumeOf } from "../state/ownership.ts";

/**
 * Creates volumes that have VolumeSize=. A driver's `create` is idempotent, so any leader may repeat it until the result is
 * committed. The mount is placed only after that, so a volume that may hold data is never created again.
 */
export function createProvisioner(context: LeaderContext): LeaderComponent {
  const { view, controllers, propose } = context;
  return createQueue(context, {
    backoffMs: [1_000, 10_000],
    decide: (mount) => decideCreation(view, mount),
    perform: async (mount, { driver, sizeBytes, machine }) => {
      const { volume, limitS } = driver;
      const link = controllers.get(machine)?.link;
      const answer = await link?.callDriver({ mount, driver, limitS }, { verb: "create", sizeBytes });
      if (answer?.kind !== "done" && answer?.kind !== "failed") {
        throw new FlotillaError("driver-failed", `machine ${machine} cannot run driver ${driver.name} now`);
      }

      const problem =
        answer.kind === "failed" ? { code: answer.code, message: answer.message, owner: null } : null;

      const isCreated = answer.kind === "done" && answer.output === "created";
      if (problem === null || problem.message !== volumeOf(view.state, volume).problem?.message) {
        resultOf(await propose({ kind: "volume-provisioned", volume, machine, isCreated, problem }));
      }

      if (problem) throw new FlotillaError(problem.code, problem.message);
    },
  });
}
