// A Compose project is several units, but a user starts and stops it by one name. The client and the web UI find here
// the units that such a request is meant for.

import type { UnitView } from "../../../api/contract/unit.ts";
import { membershipOf, projectOf } from "../options/compose.ts";
import { otherUserOf, readDeployedStorage } from "./compose/deployed-storage.ts";

/** Whether this is the unit that holds a Compose project together. */
export const isProject = (unit: UnitView | undefined): boolean =>
  unit !== undefined && unit.name === `${projectOf(unit)}.service`;

/** Whether the unit runs a container of a Compose project, unlike the project's own unit, its networks and its volumes. */
export const isProjectService = (unit: UnitView): boolean =>
  !unit.isTemplate && membershipOf(unit)?.service !== undefined;

/** A restart covers a project's containers, and whatever else of it is stopped. */
export const restartsWithProject = (unit: UnitView): boolean =>
  !unit.isTemplate && (unit.desired === "loaded" || (unit.desired === "launched" && isProjectService(unit)));

/**
 * The other units of the Compose projects whose own unit is among `units`. That unit runs as long as a container needs it, so a
 * command for it is meant for all of them.
 */
export function otherMembersAmong(all: readonly UnitView[], units: readonly UnitView[]): UnitView[] {
  const projects = units.filter(isProject).map(projectOf);
  return all.filter(
    (unit) =>
      !unit.isDestroyed &&
      projects.includes(projectOf(unit)) &&
      !units.some(({ name }) => name === unit.name),
  );
}

/** For a project's own unit: another project that mounts its dataset. `others` must have their texts. */
export function datasetUserOf(unit: UnitView, others: readonly UnitView[]): string | undefined {
  if (!isProject(unit)) return undefined;

  const deployed = readDeployedStorage(new Map(others.map(({ name, text = "" }) => [name, text])));
  return otherUserOf(deployed, projectOf(unit) ?? "");
}
