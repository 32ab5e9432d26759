import { poolDirectory } from "../features/datasets/options/data.ts";
import { shellScript } from "../util/shell-script.ts";
import { orWarn } from "./network.ts";
import { forEachMachine, type Run, withoutFailed } from "./run.ts";
import { runStep } from "./run-steps.ts";
import type { Site } from "./survey.ts";

const directories = { POOL_DIRECTORY: poolDirectory };

/** Keeps a hypervisor's backup from hanging the machines that have a pool in a file or synchronous volumes. */
export async function prepareGuestAgents(run: Run, sites: readonly Site[]): Promise<void> {
  const script = shellScript("bootstrap/scripts/guest-agent.sh", directories);
  const hook = shellScript("bootstrap/scripts/fsfreeze-hook.sh", directories);
  await forEachMachine(run, withoutFailed(run, sites), async (site) => {
    const { name, pool = run.file.pool } = site.machine;
    const step = runStep(site.connection, script, [run.isDry ? "plan" : "apply", pool?.kind ?? "", hook]);
    const output = (await orWarn(run, site, "cannot add a freeze hook to qemu-guest-agent", step)) ?? "";
    if (/^changed$/m.test(output)) run.report.changed(name, "add a freeze hook to qemu-guest-agent");

    const [, foreign, own] = /^foreign (.+) (\S+)$/m.exec(output) ?? [];
    if (foreign) {
      run.report.warn(name, {
        message:
          "a hypervisor's backup can hang this machine, because qemu-guest-agent has another freeze hook",
        hint: `end ${foreign} with the command ${own} "$1", or upgrade the agent to 10.0`,
      });
    }
  });
}
