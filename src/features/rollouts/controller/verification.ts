import type { LeaderContext } from "../../../core/leader/context.ts";
import { type Checks, statusOn } from "../../../core/leader/decisions/status.ts";
import { describeFailedStart, statusWith, type UnitStatus } from "../../../core/unit/status.ts";

// What trials, rollouts and planned moves share when they verify a start.

/** How long a status has to last until it counts, in milliseconds. */
export const holdsMs = {
  pending: Number.POSITIVE_INFINITY,
  starting: Number.POSITIVE_INFINITY,
  /** A service that dies at once is active for a moment. */
  ready: 1_000,
  completed: 2_000,
  failed: 200,
  /** Outlasts a change of leader, after which every machine is unreachable for a moment. */
  unknown: 30_000,
} as const;

/** How long the first instance with a new definition has to be ready, in milliseconds. */
export const CANARY_MS = 5_000;

/** A status, with the sentence that a failed verification records. */
export interface Finding extends UnitStatus {
  readonly why: string;
}

/** A check that cannot run will not verify the start, however long one waits. */
export const isFailure = ({ state, code }: UnitStatus): boolean =>
  state === "failed" || code === "check-unable";

export const isInProgress = ({ state }: UnitStatus): boolean => state === "pending" || state === "starting";

export function findingOn(
  context: LeaderContext & Checks,
  unit: string,
  machine: string | undefined,
): Finding {
  const { view, controllers } = context;
  const status = statusOn({ view, machines: controllers }, unit, machine, context);
  if (status.code === "unreachable") return unreachable(context, unit, machine ?? "");
  const address = view.state.machines.get(machine ?? "")?.address;
  const { load, active, sub } = controllers.get(machine ?? "")?.units?.of(unit).state ?? {};
  const why =
    status.code === "process-failed" || status.code === "restarting"
      ? `${unit} failed on ${address}: systemd reports load=${load}, active=${active}, sub=${sub}`
      : `${unit} ${describeFailedStart(status, address)}`;
  return { ...status, why };
}

export const unreachable = ({ view }: LeaderContext, unit: string, machine: string): Finding => ({
  ...statusWith("unreachable"),
  why: `${unit} could not be verified, because ${view.state.machines.get(machine)?.address ?? machine} became unreachable`,
});

/**
 * Rejects unless these machines still answer. A unit that has cut its machine off looks ready until the connection times out,
 * which can take longer than its verification.
 */
export async function confirmContact(
  { controllers }: LeaderContext,
  machines: Iterable<string>,
): Promise<void> {
  await Promise.all([...machines].map((machine) => controllers.get(machine)?.link?.states([])));
}
