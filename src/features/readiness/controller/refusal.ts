import { callByAddress } from "../../../core/cluster/machine-names.ts";
import type { Leader } from "../../../core/leader/leader.ts";
import { FlotillaError } from "../../../util/error.ts";
import { judgeCertainStart, type StartCheck } from "../decisions/start.ts";
import { askMachines } from "./inspection.ts";

/**
 * Refuses starts that are certain to fail; `checks` are by machine. The machines are asked anew, so a refusal ends with its cause. One
 * that does not respond refuses nothing.
 */
export async function refuseFailingStarts(
  { view, controllers }: Leader,
  checks: ReadonlyMap<string, readonly StartCheck[]>,
  code: string,
  alternativeFor: (unit: string) => string,
): Promise<void> {
  const answers = await askMachines(controllers, checks.keys(), (id) => checks.get(id) ?? []);
  for (const machine of view.state.machines.values()) {
    for (const check of checks.get(machine.id) ?? []) {
      const { obstacles, remedy, alternative } = judgeCertainStart(check, answers.get(machine.id));
      if (obstacles.length === 0) continue;

      throw new FlotillaError(
        code,
        `${check.unit} could not start on ${callByAddress(machine)}, so it was not stopped: ${obstacles.join("; ")}`,
        { hint: `${remedy}, or ${alternative ?? alternativeFor(check.unit)}` },
      );
    }
  }
}
