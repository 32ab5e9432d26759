// `flotillactl snapshot` saves the cluster's replicated state to a file, and inspects such a file. These are not the
// snapshots of a service's data, which features/datasets takes.

import type { Command } from "commander";
import type { Backup } from "../../core/cluster/snapshot-file.ts";
import { formats } from "../../core/format.ts";
import { isDerived } from "../../features/datasets/options/data.ts";
import { formatTable } from "../output/table.ts";
import { output, print, tell } from "../output/terminal.ts";
import { openSession } from "../session.ts";

export function define(snapshot: Command): void {
  snapshot
    .command("save")
    .argument("<file>", "file to write; it contains the secrets of units, so only its owner can read it")
    .description(
      "save the units, machines and placements to a file; restore it with flotillactl bootstrap --restore, or with flotillad found --restore for a single member",
    )
    .action(async (file: string, _options, self: Command) => {
      const [{ writeBackup }, { verifyBackup }] = await Promise.all([
        import("../../api/client/backup-file.ts"),
        import("../../core/cluster/snapshot-file.ts"),
      ]);

      const { client } = await openSession(self);
      const { head, text, format, units, machines } = verifyBackup(await client.snapshot(), "the response");
      await writeBackup(file, text);

      const count = units.filter(({ name }) => !isDerived(name)).length;
      print(`Saved cluster ${head.cluster} at log index ${head.index}: ${count} units, ${machines} machines`);

      if (format > formats.max) {
        tell(
          `Note: the snapshot is complete, but this client is too old to show or restore it: use Flotilla ${head.version}`,
        );
      }
    });

  snapshot
    .command("show")
    .argument("<file>", "file written by snapshot save")
    .description("verify a snapshot and show its contents")
    .option("--json", "print the result as JSON")
    .action(async (file: string, { json }: { json?: boolean }) => {
      const { readBackup } = await import("../../api/client/backup-file.ts");
      const contents = summaryOf(readBackup(file));
      output({ json }, contents, () => tablesOf(contents).flatMap(formatTable));
    });
}

/** A summary of a snapshot, without texts of units and without secrets. */
function summaryOf({ state, index, term, savedAt, version }: Backup) {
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

function tablesOf(contents: ReturnType<typeof summaryOf>): readonly string[][][] {
  const { cluster, saved, version, index, term, machines, units } = contents;
  return [
    [
      ["cluster", cluster],
      ["saved", `${saved} by Flotilla ${version}, at log index ${index}, term ${term}`],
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
