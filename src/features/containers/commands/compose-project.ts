// Asks the cluster for the units that a command for a Compose project is meant for; see ../decisions/project-units.ts.

import type { Client } from "../../../api/client/client.ts";
import type { UnitView } from "../../../api/contract/unit.ts";
import { tell } from "../../../cli/output/terminal.ts";
import { FlotillaError } from "../../../util/error.ts";
import { datasetUserOf, isProject, otherMembersAmong } from "../decisions/project-units.ts";

export const otherMembersOf = async (client: Client, units: readonly UnitView[]): Promise<UnitView[]> =>
  units.some(isProject) ? otherMembersAmong((await client.units()).units, units) : [];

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

  return units.filter((unit) => {
    const user = datasetUserOf(unit, others);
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
