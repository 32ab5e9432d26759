// Asks the cluster for the units that a command for a Compose project is meant for; see ../decisions/project-units.ts.

import type { Client } from "../../../api/client/client.ts";
import type { UnitView } from "../../../api/contract/unit.ts";
import { processStatus } from "../../../api/contract/unit-status.ts";
import { tell } from "../../../cli/output/terminal.ts";
import { closureOf } from "../../../core/schedule/catalog.ts";
import { contextOf, listOf } from "../../../core/unit/parse-context.ts";
import { FlotillaError } from "../../../util/error.ts";
import { datasetUserOf, isProject, otherMembersAmong } from "../decisions/project-units.ts";
import { projectOf } from "../options/compose.ts";

export const otherMembersOf = async (client: Client, units: readonly UnitView[]): Promise<UnitView[]> =>
  units.some(isProject) ? otherMembersAmong((await client.units()).units, units) : [];

const isDown = ({ desired, observed }: UnitView): boolean =>
  desired !== "launched" ||
  observed.some((on) => ["process-failed", "exited"].includes(processStatus(on).code));

/**
 * The services that `docker compose start` would start first: those that are down, and on which one of these depends. One that has
 * failed is left alone if nothing waits for its success, because the command would otherwise fail for it.
 */
export async function missingDependenciesOf(client: Client, units: readonly UnitView[]): Promise<UnitView[]> {
  // A service that waits for its dependency is launched, and its start is due.
  const starting = units.filter(
    (unit) => projectOf(unit) !== undefined && (isDown(unit) || unit.startsAfter),
  );
  if (starting.length === 0) return [];

  const projects = new Set(starting.map(projectOf));
  const members = (await client.units({ text: true })).units.filter((unit) => projects.has(projectOf(unit)));
  const texts = new Map(members.map(({ name, text }) => [name, text]));

  const valuesOf = (name: string, section: string, key: string): string[] =>
    listOf(contextOf({ name, text: texts.get(name) ?? "", attachments: [] }), section, key).map(
      ({ value }) => value,
    );

  const failed = members
    .filter((unit) => unit.desired === "launched" && isDown(unit))
    .map(({ name }) => name);

  const awaitedBy = (name: string): string[] => {
    const waived = valuesOf(name, "Unit", "X-ComposeAfterStart").filter((other) => failed.includes(other));
    return valuesOf(name, "X-Flotilla", "After").filter((other) => !waived.includes(other));
  };

  const names = new Set(starting.flatMap(({ name }) => closureOf(name, awaitedBy)));
  return members.filter((unit) => names.has(unit.name) && isDown(unit));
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
