// Lets flotillactl treat a replica set as one thing. The name of its template stands for its three instances, and their
// warnings are printed together.

import type { UnitView } from "../../../api/contract/unit.ts";
import type { UnitArgument } from "../../../cli/arguments/unit-args.ts";
import { tell } from "../../../cli/output/terminal.ts";
import type { Session } from "../../../cli/session.ts";
import { readText } from "../../../cli/units/local-unit.ts";
import type { Candidate } from "../../../cli/units/resolve.ts";
import { replicaSetsIn } from "../../datasets/decisions/replica-set.ts";
import { instancesOf } from "../../datasets/options/replica-set.ts";
import { locateFindings } from "../decisions/problems.ts";
import { hasPrimaryHook } from "../options.ts";

/** Whether this is the file of a template whose three instances form a replica set. */
export const declaresReplicaSet = (name: string, text: string | undefined): boolean =>
  name.endsWith("@.service") && hasPrimaryHook(text ?? "");

/** Replaces the template of a replica set by its instances. */
export async function expandReplicaSets(units: readonly UnitArgument[]): Promise<UnitArgument[]> {
  const expanded = units.map(async (unit) => {
    if (!unit.name.endsWith("@.service")) return [unit];

    const rendered = unit.rendered ?? (await readText(unit.path));
    if (rendered === undefined || !declaresReplicaSet(unit.name, rendered)) return [unit];

    const template = { name: unit.name, path: unit.path };
    return instancesOf(unit.name).map((name) => ({ ...unit, name, template, rendered }));
  });

  return (await Promise.all(expanded)).flat();
}

const findingsOf = ({ replication }: UnitView): string[] => [
  ...(replication?.risks ?? []),
  ...(replication?.warnings ?? []),
];

/** One line for each risk or warning in a replica set, with the instances that report it. Omits those of `printed`. */
export function describeFindings(
  instances: readonly UnitView[],
  printed: readonly UnitView[] = [],
): string[] {
  const old = printed.flatMap(findingsOf);
  const unprinted = (unit: UnitView) => findingsOf(unit).filter((text) => !old.includes(text));
  return locateFindings(instances, unprinted).map((line) => `Warning: ${line}`);
}

/** Prints the present risks and warnings of the replica sets among these units. */
export async function tellFindings({ client }: Session, units: readonly Candidate[]): Promise<void> {
  const templates = units.flatMap(
    ({ local, known }) => local?.unit.flotilla.primary?.template ?? known?.replication?.template ?? [],
  );

  const names = [...new Set(templates)].flatMap(instancesOf);
  if (names.length === 0) return;

  for (const instances of replicaSetsIn((await client.units({ names })).units).values()) {
    for (const line of describeFindings(instances)) tell(line);
  }
}
