import type { Session } from "../../../cli/session.ts";
import type { Change, Plan } from "./plan.ts";
import { nameOf, reach, setStates } from "./reach.ts";
import { replacedBy } from "./replaced.ts";
import { displacedBy } from "./requests.ts";

/** Removed units that make room for new ones. */
export interface Replacement {
  /** Stops all of them. */
  begin(): Promise<void>;
  /** Starts those again whose place none of these changes takes. */
  narrow(changes: readonly Change[]): Promise<void>;
}

export function createReplacement(session: Session, plan: Plan, timeoutMs: number): Replacement {
  let stopped = displacedBy(plan);
  return {
    begin: async () => {
      await setStates(session, stopped, () => "inactive");
      await reach(session, stopped.map(nameOf), "inactive", timeoutMs);
    },
    narrow: async (changes) => {
      const replaced = replacedBy({ changes, removed: plan.removed });
      const free = stopped.filter((unit) => !replaced.has(unit));
      stopped = stopped.filter((unit) => replaced.has(unit));
      await setStates(session, free, ({ desired }) => desired);
    },
  };
}
