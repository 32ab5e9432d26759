import type { Client } from "../../../api/client/client.ts";
import type { UnitView } from "../../../api/contract/unit.ts";
import { projectOf } from "../options/compose.ts";

/** Whether this is the unit that holds a Compose project together. */
export const isProject = (unit: UnitView | undefined): boolean =>
  unit !== undefined && unit.name === `${projectOf(unit)}.service`;

/**
 * The other units of the Compose projects whose own unit is among `units`. That unit runs as long as a container needs it, so a
 * command for it is meant for all of them.
 */
export async function otherMembersOf(client: Client, units: readonly UnitView[]): Promise<UnitView[]> {
  const projects = units.filter(isProject).map(projectOf);
  if (projects.length === 0) return [];
  return (await client.units()).units.filter(
    (unit) =>
      !unit.isDestroyed &&
      projects.includes(projectOf(unit)) &&
      !units.some(({ name }) => name === unit.name),
  );
}
