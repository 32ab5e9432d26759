// The CPU and memory of services, as `flotillactl ps` measures them. Only the pages that show them ask.

import { isRunning } from "../api/contract/unit-status.ts";
import { formatSize } from "../core/unit/values.ts";
import type { UsageAnswer } from "../features/diagnosis/routes/contract.ts";
import type { ViewContext } from "./actions.ts";
import { polled } from "./dialog.ts";

/** The total of one unit, of one machine, or of a unit on a machine. Empty if nothing has been measured. */
export function usageOf(
  context: ViewContext,
  of: { readonly unit?: string; readonly machine?: string },
): string {
  const answer = context.live.isCurrent ? polled<UsageAnswer>(context, "/v1/usage") : undefined;

  // A measurement may be older than the end of its service.
  const runs = (unit: string): boolean =>
    context.live.cluster.units.get(unit)?.observed.some(isRunning) ?? false;

  const services = (answer?.kind === "here" ? answer.value.services : []).filter(
    ({ unit, machine, memoryBytes }) =>
      memoryBytes !== undefined &&
      unit === (of.unit ?? unit) &&
      machine.id === (of.machine ?? machine.id) &&
      runs(unit),
  );
  if (services.length === 0) return "";

  const total = (key: "cpuPercent" | "memoryBytes"): number =>
    services.reduce((sum, one) => sum + (one[key] ?? 0), 0);
  return `${total("cpuPercent").toFixed(1)}% · ${formatSize(total("memoryBytes"))}`;
}
