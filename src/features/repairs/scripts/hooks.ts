// What a repair changes on the machine. The service gets a drop-in that keeps it from starting, and its backup unit one
// that lets it run although the service is down.

import type { UnitRecord } from "../../../core/cluster/state.ts";
import { pathsIn } from "../../../core/lease/drop-in.ts";
import { commandPrefix } from "../../../core/lease/paths.ts";
import type { BindOperation } from "../../../core/machine/link.ts";
import { runScript } from "../../../core/machine/script.ts";
import type { Connection } from "../../../core/machine/ssh/ssh.ts";
import type { ScriptHooks, UnitExtension } from "../../../core/reconcile/hooks.ts";
import type { View } from "../../../core/schedule/view.ts";
import { isDerived } from "../../datasets/options/data.ts";
import type { Repair } from "../state.ts";
import { startBarrier } from "./command.ts";

/** The command of a repair asserts a file of the service that has its name, its permit. */
const permitIn = (dropIn: string | undefined): string | undefined =>
  pathsIn(dropIn).find((path) => path.includes(`/${commandPrefix}`));

function extendService(record: UnitRecord, { id, phase }: Repair): UnitExtension {
  const additions = [`AssertPathExists=${startBarrier}`];
  if (phase === "saving") return { additions };

  const permit = {
    kind: "file",
    name: commandPrefix + id,
    text: "\n",
    mode: 0o644,
    isSecret: false,
  } as const;

  const { files = [], filesVersion = 1 } = record;
  return { additions, record: { ...record, files: [...files, permit], filesVersion } };
}

/** A backup unit normally skips its run while the service is down. */
function extendBackupUnit({ state, catalog }: View, name: string): UnitExtension {
  const { of = "", isForStopped, isFrequent } = catalog.get(name)?.flotilla.backup ?? {};
  const repair = state.repairs.get(of);
  if (!repair || !isForStopped) return {};
  if (repair.phase === "saving") return { environment: ["BACKUP_STOPPED=yes"] };

  // The hooks of other kinds need the database's own server.
  if (!isDerived(name) || catalog.get(of)?.flotilla.data?.kind !== "files") return {};
  if (isFrequent) return { environment: [`BACKUP_WHILE=${commandPrefix}${repair.id}`] };

  const condition = `[ "$$BACKUP_STOPPED" = yes ] || exec systemctl is-active --quiet ${commandPrefix}${repair.id}`;
  return { steps: ["ExecCondition=", `ExecCondition=/bin/sh -c '${condition}'`] };
}

/** Writes the cached changes of a directory's file system to its disk, or to both disks of a synchronous volume. */
async function flushData(connection: Connection, directory: string): Promise<void> {
  const failure = { code: "repair-not-saved" };
  await runScript(connection, {
    shell: "sh",
    text: 'sync -f "$1"',
    args: [directory],
    limitMs: 600_000,
    failure,
  });
}

const operations = (bind: BindOperation) => ({ flushData: bind(flushData, 1) });

declare module "../../../core/machine/link.ts" {
  interface MachineOperations extends ReturnType<typeof operations> {}
}

export const hooks: ScriptHooks = {
  operations,
  extendUnit: (view, record, machine) => {
    if (view.state.repairs.size === 0 || view.homeOf(record.name) !== machine) return {};
    const repair = view.state.repairs.get(record.name);
    return repair ? extendService(record, repair) : extendBackupUnit(view, record.name);
  },
  beforePush: async (link, { before, after }, stop) => {
    const permit = permitIn(before);
    if (permit === permitIn(after)) return;

    // The permit goes first, so that a late command cannot start after the stop.
    if (permit !== undefined) await link.removeFiles([permit]);
    await stop();
  },
};
