// Lets the `data` commands take a replica set by any of its names, and wait until its instances are in sync.

import type { Client } from "../../../api/client/client.ts";
import type { UnitView } from "../../../api/contract/unit.ts";
import { parseUnitArgument } from "../../../cli/arguments/unit-args.ts";
import type { Session } from "../../../cli/session.ts";
import { expectGoal } from "../../../cli/units/wait.ts";
import { replicaSetsIn } from "../decisions/replica-set.ts";
import { instancesOf } from "../options/replica-set.ts";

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

/** Waits until these instances are in sync. */
export async function awaitInstances(
  session: Session,
  names: readonly string[],
  timeoutMs: number,
): Promise<void> {
  const wait = { names, goal: "launched", timeoutMs, isPatient: false } as const;
  await expectGoal(session, wait);
}
