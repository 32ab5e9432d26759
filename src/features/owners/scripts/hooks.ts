// An account may have other numeric IDs on a service's next machine. This file reads the IDs on a machine, and adds the
// step that gives the data to the right owner before the service starts.

import type { BindOperation } from "../../../core/machine/link.ts";
import { runScript } from "../../../core/machine/script.ts";
import type { Connection } from "../../../core/machine/ssh/ssh.ts";
import type { ScriptHooks } from "../../../core/reconcile/hooks.ts";
import { shellScript } from "../../../util/shell-script.ts";
import { withAddedSteps } from "../../containers/scripts/added-steps.ts";
import { dataOwnerOf } from "../decisions.ts";
import type { Account } from "../state.ts";

export const ownerScript: string =
  shellScript("features/datasets/scripts/common.sh") +
  shellScript("features/datasets/scripts/ownership.sh") +
  shellScript("features/owners/scripts/owner.sh");

/** The uid and the gid, each undefined if the machine lacks it. */
async function readAccountIds(
  connection: Connection,
  { user, group }: Account,
): Promise<(number | undefined)[]> {
  const { stdout } = await runScript(connection, {
    shell: "sh",
    text: ownerScript,
    args: ["print_ids", user, group],
    limitMs: 30_000,
    failure: { code: "restore-owner" },
  });

  return stdout
    .trim()
    .split(":")
    .map((id) => (/^\d+$/.test(id) ? Number(id) : undefined));
}

const operations = (bind: BindOperation) => ({ readAccountIds: bind(readAccountIds, 1) });

declare module "../../../core/machine/link.ts" {
  interface MachineOperations extends ReturnType<typeof operations> {}
}

export const hooks: ScriptHooks = {
  operations,
  extendUnit: (view, record) => {
    const service = view.catalog.get(record.name)?.flotilla.restores;
    const owner = service && dataOwnerOf(view, service);
    if (!owner) return {};

    const words = [owner.user, owner.group, owner.uids.join(" "), owner.gids.join(" ")].map(
      (word) => `"${word}"`,
    );

    const lines = (path: string): string[] => [
      `ExecStartPost=+/bin/sh -e ${path} map_owner ${words.join(" ")}`,
    ];

    return { record: withAddedSteps(record, { name: "owner", script: ownerScript, lines }) };
  },
};
