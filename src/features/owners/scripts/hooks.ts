// An account may have other numeric IDs on a service's next machine. This file reads the IDs on a machine, and adds the
// step that gives the data to the right owner before the service starts.

import type { BindOperation } from "../../../core/machine/link.ts";
import { runScript } from "../../../core/machine/script.ts";
import type { Connection } from "../../../core/machine/ssh/ssh.ts";
import type { ScriptHooks } from "../../../core/reconcile/hooks.ts";
import type { View } from "../../../core/schedule/view.ts";
import { shellScript } from "../../../util/shell-script.ts";
import { withAddedSteps } from "../../containers/scripts/added-steps.ts";
import { dataOwnerOf, fileOwnersOf } from "../decisions.ts";
import type { Account, FileOwner } from "../state.ts";

export const ownerScript: string =
  shellScript("features/datasets/scripts/common.sh") +
  shellScript("features/datasets/scripts/ownership.sh") +
  shellScript("features/owners/scripts/owner.sh");

export const listingScript: string =
  shellScript("features/datasets/scripts/layout.sh") +
  shellScript("features/datasets/scripts/pause.sh") +
  ownerScript;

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

/** The accounts that own files of a service, the topmost first; undefined if it runs a container. `args` call owner.sh. */
async function listFileOwners(
  connection: Connection,
  args: readonly string[],
): Promise<FileOwner[] | undefined> {
  const { stdout } = await runScript(connection, {
    shell: "sh",
    text: listingScript,
    args,
    limitMs: 60_000,
    failure: { code: "restore-owner" },
  });

  if (stdout.trim() === "container") return undefined;
  return [...stdout.matchAll(/^(passwd|group):(\w[\w.@-]*):(\d+)$/gm)].map(([, database, name = "", id]) => ({
    kind: database === "passwd" ? "user" : "group",
    name,
    id: Number(id),
  }));
}

const operations = (bind: BindOperation) => ({
  readAccountIds: bind(readAccountIds, 1),
  listFileOwners: bind(listFileOwners, 1),
});

/** The tables for `map_owner`. The first is that of the machine with the newest data, and is empty on that machine itself. */
function tablesOf(view: View, service: string, machine: string): string[] {
  const byMachine = fileOwnersOf(view, service);
  const source = view.state.newestData.get(service)?.machine ?? machine;
  const tables = [source === machine ? [] : (byMachine[source] ?? []), ...Object.values(byMachine)].map(
    (owners) =>
      owners.map(({ kind, name, id }) => `${kind === "user" ? "passwd" : "group"}:${name}:${id}`).join(" "),
  );

  const others = new Set(tables.slice(1).filter(Boolean));
  return others.size > 0 ? [tables[0] ?? "", ...others] : [];
}

declare module "../../../core/machine/link.ts" {
  interface MachineOperations extends ReturnType<typeof operations> {}
}

export const hooks: ScriptHooks = {
  operations,
  extendUnit: (view, record, machine) => {
    const service = view.catalog.get(record.name)?.flotilla.restores;
    if (service === undefined) return {};

    const [owner, tables] = [dataOwnerOf(view, service), tablesOf(view, service, machine)];
    if (!owner && tables.length === 0) return {};

    const { user = "", group = "", uids = [], gids = [] } = owner ?? {};
    const words = [user, group, uids.join(" "), gids.join(" "), ...tables].map((word) => `"${word}"`);

    const lines = (path: string): string[] => [
      `ExecStartPost=+/bin/sh -e ${path} map_owner ${words.join(" ")}`,
    ];

    return { record: withAddedSteps(record, { name: "owner", script: ownerScript, lines }) };
  },
};
