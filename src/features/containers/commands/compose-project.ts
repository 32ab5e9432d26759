// A Compose project is several units, but a user starts and stops it by one name. This file finds the units that such a
// command is meant for.

import type { Client } from "../../../api/client/client.ts";
import type { UnitView } from "../../../api/contract/unit.ts";
import { tell } from "../../../cli/output/terminal.ts";
import { FlotillaError } from "../../../util/error.ts";
import { otherUserOf, readDeployedStorage } from "../decisions/compose/deployed-storage.ts";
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

/**
 * Leaves out the unit of a project whose dataset another running project mounts, so that `stop` affects only its containers.
 * @throws FlotillaError `dataset-in-use` if such a unit would leave its machine
 */
export async function withoutSharedDatasets(
  client: Client,
  units: readonly UnitView[],
  isLeaving: boolean,
): Promise<UnitView[]> {
  if (!units.some(isProject)) return [...units];

  const others = (await client.units({ text: true })).units.filter(
    ({ name, isDestroyed, desired }) =>
      !isDestroyed &&
      (isLeaving ? desired !== "inactive" : desired === "launched") &&
      !units.some((unit) => unit.name === name),
  );

  const deployed = readDeployedStorage(new Map(others.map(({ name, text = "" }) => [name, text])));
  return units.filter((unit) => {
    const user = isProject(unit) && otherUserOf(deployed, projectOf(unit) ?? "");
    if (!user) return true;

    const message = `the project ${user} uses the dataset of ${unit.name}`;
    if (isLeaving) {
      throw new FlotillaError("dataset-in-use", message, {
        hint: `nothing was changed; name ${user} too, or only stop the project`,
      });
    }

    tell(`Note: ${message}, so only the containers stop`);
    return false;
  });
}
