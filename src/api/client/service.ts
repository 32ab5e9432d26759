// Whether a service's data are safe depends on more than its own unit: on its project, its replica set, its mounts,
// and the machines that have its copies. This file finds those, and the notices about them.

import { isProject, otherMembersAmong } from "../../features/containers/decisions/project-units.ts";
import type { UnitView } from "../contract/unit.ts";
import { compareNames } from "../contract/words.ts";
import type { Notice } from "./conditions.ts";

/** The unit, and those that keep or share its data. */
export function unitsOfService(all: readonly UnitView[], unit: UnitView): readonly UnitView[] {
  const { name, compose, replication } = unit;
  const set = replication?.template ?? name;
  const own = [unit, ...otherMembersAmong(all, [unit])];

  const isRelated = (other: UnitView): boolean =>
    own.includes(other) ||
    other.name === set ||
    other.replication?.template === set ||
    (isProject(other) && other.compose?.project === compose?.project) ||
    (other.type === "mount" && own.some((one) => other.dependents?.includes(one.name)));

  return all.filter(isRelated).sort((a, b) => compareNames(a.name, b.name));
}

/** The notices about these units, and about the machines that run them or have their copies. */
export function noticesAbout(notices: readonly Notice[], units: readonly UnitView[]): readonly Notice[] {
  const subjects = new Set(
    units.flatMap(({ name, machine, backup, syncVolume, replication }) => [
      name,
      replication?.template ?? name,
      ...[machine, backup?.copiedTo].flatMap((one) => one?.id ?? []),
      ...(syncVolume?.holders ?? []).map((holder) => holder.machine),
    ]),
  );

  return notices.flatMap((notice) => {
    const named = notice.units.filter((name) => subjects.has(name));
    return named.length > 0 || subjects.has(notice.machine ?? "") ? { ...notice, units: named } : [];
  });
}

/** The units that the notices name, and those that keep their data with one of these. */
export function troubledUnits(all: readonly UnitView[], notices: readonly Notice[]): ReadonlySet<string> {
  const named = new Set(notices.flatMap(({ units }) => units));
  return new Set(
    all.flatMap(({ name, type, compose, replication, dependents = [] }) => {
      if (named.has(name)) return type === "mount" ? [name, ...dependents] : name;
      return named.has(compose ? `${compose.project}.service` : (replication?.template ?? name)) ? name : [];
    }),
  );
}
