import type { Client } from "../../api/client/client.ts";
import type { UnitView } from "../../api/contract/contract.ts";
import { replicaSetsIn } from "../../api/contract/health/replica-sets.ts";
import { hasPrimaryHook, instancesOf } from "../../unit/primary.ts";
import { parseUnitArgument, type UnitArgument } from "../arguments/unit-args.ts";
import type { Session } from "../session.ts";
import { readText } from "./local-unit.ts";
import { refuseShortfalls } from "./shortfall.ts";
import { waitForUnits } from "./wait.ts";

export interface NamedSet {
  readonly template: string;
  readonly instances: readonly UnitView[];
}

/** The replica set that `db`, `db.service`, `db@.service` or an instance names; undefined if there is none. */
export async function findReplicaSet(client: Client, given: string): Promise<NamedSet | undefined> {
  const template = parseUnitArgument(given).name.replace(/(@[^@]*)?\.service$/, "@.service");
  if (!/^[\w.-]+@\.service$/.test(template)) return undefined;
  const { units } = await client.units({ names: instancesOf(template) });
  const instances = replicaSetsIn(units).get(template);
  return instances && { template, instances };
}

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

/** Waits until these instances are in sync. */
export async function awaitInstances(
  session: Session,
  names: readonly string[],
  timeoutMs: number,
): Promise<void> {
  const wait = { names, goal: "launched", timeoutMs, isPatient: false, onReached: () => {} } as const;
  await refuseShortfalls(session, await waitForUnits(session, wait), timeoutMs);
}
