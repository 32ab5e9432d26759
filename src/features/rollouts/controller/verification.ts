import type { LeaderContext } from "../../../core/leader/context.ts";
import { type Checks, statusOn } from "../../../core/leader/decisions/status.ts";
import { describeFailedStart, statusWith } from "../../../core/unit/status.ts";
import type { Finding } from "../decisions/verification.ts";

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
