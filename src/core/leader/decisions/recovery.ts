import type { Decision, RequestCommand } from "../../cluster/command.ts";
import type { Verdict } from "../queue.ts";

type RecoveryTask =
  | { readonly do: "agree"; readonly command: Decision | RequestCommand }
  /** Without `to` the scheduler chooses the machine. */
  | { readonly do: "move"; readonly to?: string; readonly reason: string };

/** The action for a failed or unhealthy unit. `note` describes it to the user. */
export interface Recovery extends Verdict<RecoveryTask> {
  readonly note?: string | undefined;
}
