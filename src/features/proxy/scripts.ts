// What the proxy feature does on a machine. Above all, it writes the present upstreams to a proxy's environment file,
// and reloads the proxy.

import type { UnitRecord } from "../../core/cluster/state.ts";
import { filesDirectory } from "../../core/lease/paths.ts";
import type { BindOperation } from "../../core/machine/link.ts";
import { runScript } from "../../core/machine/script.ts";
import type { Connection } from "../../core/machine/ssh/ssh.ts";
import type { ScriptHooks } from "../../core/reconcile/hooks.ts";
import { withSuppliedFiles } from "../../core/reconcile/supplied-files.ts";
import { shellScript } from "../../util/shell-script.ts";
import { siteOperations } from "./scripts/sites.ts";

/** Writes a proxy's environment file, and reloads the proxy if it runs with another. `authority` is the shared CA. Rejects with "reload-failed". */
async function setUpstreams(
  connection: Connection,
  unit: string,
  text: string,
  authority?: string,
): Promise<void> {
  await runScript(connection, {
    shell: "sh",
    text: shellScript("features/proxy/scripts/upstreams.sh"),
    name: "flotilla-upstreams",
    args: [unit, `${filesDirectory}/${unit}.upstreams`, text],
    stdin: authority ?? "",
    failure: {
      code: "reload-failed",
      message: (stderr) => `could not update the upstreams: ${stderr.split("\n")[0]}`,
      at: unit,
    },
  });
}

const operations = (bind: BindOperation) => ({
  ...siteOperations(bind),
  setUpstreams: bind(setUpstreams, 1),
});

declare module "../../core/machine/link.ts" {
  interface MachineOperations extends ReturnType<typeof operations> {}
}

/** Adds the script that a unit of this feature's templates calls. It is not stored, so an upgrade replaces it without a restart. */
function withSuppliedScript(record: UnitRecord): UnitRecord {
  const [, name, source] = /%n\/(flotilla-(certificates|dns-records)\.sh) /.exec(record.text) ?? [];
  if (name === undefined) return record;

  const text = shellScript(`features/proxy/scripts/${source}.sh`);
  return withSuppliedFiles(record, [{ kind: "file", name, text, mode: 0o644, isSecret: false }]);
}

export const hooks: ScriptHooks = {
  operations,
  extendUnit: (_, record) => ({ record: withSuppliedScript(record) }),
};
