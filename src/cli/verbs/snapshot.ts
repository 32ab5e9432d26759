import type { Command } from "commander";
import type { Backup } from "../../cluster/snapshot-file.ts";
import { formats } from "../../format.ts";
import { formatTable } from "../output/table.ts";
import { print, tell } from "../output/terminal.ts";
import { openSession } from "../session.ts";

export function define(snapshot: Command): void {
  snapshot
    .command("save")
    .argument("<file>", "where to keep it; readable by you alone, for it holds the secrets of units")
    .description(
      "save the cluster's state: units, machines and what runs where. Restore it with `flotillactl bootstrap --restore`, or `flotillad found --restore` for a cluster of one",
    )
    .action(async (file: string, _options, self: Command) => {
      const [{ writeBackup }, { verifyBackup }] = await Promise.all([
        import("../../api/client/backup-file.ts"),
        import("../../cluster/snapshot-file.ts"),
      ]);
      const { client } = await openSession(self);
      const { head, text, format, units, machines } = verifyBackup(await client.snapshot(), "the answer");
      await writeBackup(file, text);
      print(`Cluster ${head.cluster} saved as of entry ${head.index}: ${units} units, ${machines} machines`);
      if (format > formats.max)
        tell(
          `Note: the snapshot is complete, but this client is too old to show or restore it: use Flotilla ${head.version}`,
        );
    });
  snapshot
    .command("show")
    .argument("<file>", "what snapshot save wrote")
    .description("check a snapshot, and show what is in it")
    .option("--json", "print one JSON object")
    .action(async (file: string, { json }: { json?: boolean }) => {
      const { readBackup } = await import("../../api/client/backup-file.ts");
      const contents = contentsOf(readBackup(file));
      if (json) print(JSON.stringify(contents, null, 2));
      else for (const table of tablesOf(contents)) for (const line of formatTable(table)) print(line);
    });
}

/** A summary of a snapshot, without texts of units and without secrets. */
function contentsOf({ state, index, term, savedAt, version }: Backup) {
  const names = [...new Set([...state.units.keys(), ...state.placements.keys()])].sort();
  return {
    cluster: state.cluster,
    saved: new Date(savedAt).toISOString(),
    version,
    index,
    term,
    machines: [...state.machines.values()].map(({ id, address, status, metadata }) => ({
      machine: id,
      ip: address,
      status,
      metadata,
    })),
    units: names.map((name) => ({
      unit: name,
      hash: state.units.get(name)?.hash ?? null,
      /** Null: the unit is destroyed, but must still be stopped on its machine. */
      desired: state.units.get(name)?.desired ?? null,
      machine: state.placements.get(name)?.machine ?? null,
      exclusive: state.placements.get(name)?.exclusive ?? null,
    })),
  };
}

function tablesOf(contents: ReturnType<typeof contentsOf>): readonly string[][][] {
  const { cluster, saved, version, index, term, machines, units } = contents;
  return [
    [
      ["cluster", cluster],
      ["saved", `${saved}, by Flotilla ${version}, as of entry ${index} of term ${term}`],
    ],
    [["MACHINE", "IP", "STATUS"], ...machines.map(({ machine, ip, status }) => [machine, ip, status])],
    [
      ["UNIT", "DESIRED", "MACHINE", "EXCLUSIVE"],
      ...units.map(({ unit, desired, machine, exclusive }) => [
        ...[unit, desired ?? "destroyed", machine ?? "-"],
        exclusive === null ? "-" : exclusive ? "yes" : "no",
      ]),
    ],
  ];
}
