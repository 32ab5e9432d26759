// The lease needs only /run, so a machine keeps it while its services wait for a frozen disk. This file finds the
// directories that do not respond, so that the cluster can report them.

import type { LeaderContext } from "../../../core/leader/context.ts";
import type { MachineController } from "../../../core/leader/machines/controller.ts";
import { runDirectory } from "../../../core/lease/paths.ts";
import type { MachineLink } from "../../../core/machine/link.ts";
import { runScript } from "../../../core/machine/script.ts";
import type { Connection } from "../../../core/machine/ssh/ssh.ts";
import { describeError } from "../../../util/error.ts";
import { shellScript } from "../../../util/shell-script.ts";
import { poolDirectory } from "../options/data.ts";

declare module "../../../core/leader/machines/controller.ts" {
  interface MachineController {
    /** The directories in which writes hang. They are still reported while the machine does not answer. */
    frozenDirectories?: readonly string[];
  }
}

/** A hypervisor's backup freezes a disk for a few seconds. */
const FROZEN_S = 20;
const INTERVAL_MS = 25_000;

export async function findFrozenDirectories(connection: Connection): Promise<string[]> {
  const { stdout } = await runScript(connection, {
    shell: "sh",
    text: shellScript("features/datasets/scripts/frozen-disks.sh"),
    isPiped: true,
    isStrict: true,
    args: [runDirectory, String(FROZEN_S), "/", "/var/lib", poolDirectory],
    failure: { code: "data-command-failed" },
  });

  return stdout.split("\n").filter(Boolean);
}

/** Updates `observed.frozenDirectories` until the connection ends. */
export function watchDisks(
  { clock, log }: Pick<LeaderContext, "clock" | "log">,
  link: MachineLink,
  observed: Pick<MachineController, "frozenDirectories">,
): void {
  let isClosed = false;

  const probe = async (): Promise<void> => {
    try {
      observed.frozenDirectories = await link.findFrozenDirectories();
    } catch (error) {
      log("info", `could not probe the disks: ${describeError(error)}`, {
        machine: link.inventory.machineId,
      });
    }

    if (!isClosed) cancel = clock.after(INTERVAL_MS, probe);
  };

  let cancel = clock.after(INTERVAL_MS, probe);
  void link.closed.then(() => {
    isClosed = true;
    cancel();
  });
}
