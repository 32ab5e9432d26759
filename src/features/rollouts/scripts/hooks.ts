// Asks a machine whether a release has written to the data there.

import type { BindOperation } from "../../../core/machine/link.ts";
import { runScript } from "../../../core/machine/script.ts";
import type { Connection } from "../../../core/machine/ssh/ssh.ts";
import type { ScriptHooks } from "../../../core/reconcile/hooks.ts";
import { shellScript } from "../../../util/shell-script.ts";

/** `ageMs` tells how long ago the release of the unit began, because the machine's clock may differ from the leader's. */
async function hasChangedData(
  connection: Connection,
  unit: string,
  ageMs: () => number,
  paths: readonly string[],
): Promise<boolean> {
  const common = { shell: "sh", limitMs: 30_000, failure: { code: "data-command-failed" } } as const;
  const now = await runScript(connection, { ...common, text: "date +%s.%N" });
  const since = (Number(now.stdout) - ageMs() / 1_000).toFixed(3);

  const text = shellScript("features/rollouts/scripts/find-change.sh");
  const { stdout } = await runScript(connection, { ...common, text, args: [unit, since, ...paths] });
  return stdout !== "";
}

const operations = (bind: BindOperation) => ({ hasChangedData: bind(hasChangedData, 1) });

declare module "../../../core/machine/link.ts" {
  interface MachineOperations extends ReturnType<typeof operations> {}
}

export const hooks: ScriptHooks = { operations };
