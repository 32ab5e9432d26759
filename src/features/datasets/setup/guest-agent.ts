// Keeps a hypervisor's backup from hanging the machines that have a pool in a file or synchronous volumes.

import { listedPackages } from "../../../bootstrap/cluster-file.ts";
import { runShell } from "../../../bootstrap/operations.ts";
import type { Run } from "../../../bootstrap/run.ts";
import { planForMachines, type Step, type Task, task } from "../../../bootstrap/step.ts";
import type { TargetMachine } from "../../../bootstrap/survey.ts";
import { describeError } from "../../../util/error.ts";
import { shellScript } from "../../../util/shell-script.ts";
import { poolDirectory } from "../options/data.ts";

const CHANGE = "add a freeze hook to qemu-guest-agent";

export const guestAgent: Step = {
  async *plan(pass, targets) {
    yield planForMachines(
      pass,
      targets,
      (target) => planHook(pass, target),
      (error) => ({ message: `cannot ${CHANGE}: ${describeError(error)}` }),
    );
  },
};

async function planHook({ file, report }: Run, { machine, connection }: TargetMachine): Promise<Task[]> {
  const directories = { POOL_DIRECTORY: poolDirectory };
  const script = shellScript("features/datasets/setup/guest-agent.sh", directories);
  const hook = shellScript("features/datasets/setup/fsfreeze-hook.sh", directories);

  // A dry run has not created the pool or installed the package.
  const getsPoolFile = !machine.isWitness && (machine.pool ?? file.pool)?.kind === "file";
  const isExpected = getsPoolFile || listedPackages(file, machine).includes("drbd-utils");
  const args = [isExpected ? "yes" : "", hook];
  const output = await runShell(connection, script, ["plan", ...args]);

  const [, foreign, own] = /^foreign (.+) (\S+)$/m.exec(output) ?? [];
  if (foreign) {
    report.warn(machine.name, {
      message:
        "a hypervisor's backup can hang this machine, because qemu-guest-agent has another freeze hook",
      hint: `end ${foreign} with the command ${own} "$1", or upgrade the agent to 10.0`,
    });
  }

  return /^changed$/m.test(output)
    ? [task(CHANGE, () => runShell(connection, script, ["apply", ...args]))]
    : [];
}
