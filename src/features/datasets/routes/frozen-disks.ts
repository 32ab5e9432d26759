// Reports a machine with a frozen file system as a problem, with the way to thaw it.

import type { MachineView } from "../../../api/contract/machine.ts";
import { callMachine, type Problem, problem } from "../../../api/contract/problem.ts";

export function frozenDiskProblem({
  id,
  address,
  name,
  frozenDirectories,
}: MachineView): Problem | undefined {
  // The outermost comes first, and the others cannot be thawed before it.
  const [directory] = frozenDirectories ?? [];
  if (directory === undefined) return undefined;

  const machine = { id, address, name };
  return problem("disk-frozen", `a disk of ${callMachine(machine)} is frozen`, {
    machine,
    detail: `writes to ${directory} hang; unless a backup of the machine is running, run fsfreeze --unfreeze ${directory} there, or reset it`,
  });
}
