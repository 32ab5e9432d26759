// A rollback restores a program, but not the data that a migration has changed. The previous program may then fail on
// them, or damage them. A failed release therefore stays as it is if new code may have written to the data: a changed
// job has run (`migrationOf`), or a new program has had them (`dataOfNewProgram`).

import type { Definition } from "../../../core/cluster/state.ts";
import { closureOf } from "../../../core/schedule/catalog.ts";
import type { View } from "../../../core/schedule/view.ts";
import type { Attachment } from "../../../core/unit/attachment.ts";
import { isReloadChange } from "../../../core/unit/live-change.ts";
import { contextOf } from "../../../core/unit/parse-context.ts";
import type { UnitStatus } from "../../../core/unit/status.ts";
import { isPart, parseUnit, type Unit } from "../../../core/unit/unit.ts";
import { artifactOf, bundlesOf } from "../../artifacts/options.ts";
import { membershipOf, projectOf } from "../../containers/options/compose.ts";
import { containerOf } from "../../datasets/options/container-commands.ts";
import { instancesOf } from "../../datasets/options/replica-set.ts";
import { readCommands } from "../../datasets/options/state-directories.ts";

/** Other oneshot services only provide storage, a network or an image. */
function isJob(unit: Unit | undefined): boolean {
  if (!unit?.isOneshot || isPart(unit.name) || unit.flotilla.restores || unit.flotilla.backup) return false;
  if (projectOf(unit) !== undefined) return membershipOf(unit)?.service !== undefined;
  return !/^\[X-(Volume|Network|Image|Build)\]/m.test(unit.text);
}

/** A job with RemainAfterExit= stays ready, and one that has failed may have done half of its work. */
export const hasRun = (status: UnitStatus | undefined): boolean =>
  status?.state === "completed" || status?.state === "ready" || status?.code === "process-failed";

/** The user may state that the previous revision can use migrated data. */
const isGuarded = (unit: Unit | undefined): unit is Unit =>
  unit?.type === "service" &&
  !(unit.isTemplate || unit.fleet.isGlobal || unit.flotilla.rollsBack === true || unit.rollsBackWhenLate);

/** A job that a service waits for, and that has changed and run since the service got its previous revision. */
export function migrationOf(
  view: Pick<View, "state" | "catalog">,
  name: string,
  isRun: (job: string) => boolean,
): string | undefined {
  const { state, catalog } = view;
  const unit = catalog.get(name);
  const previous = state.formerRevisions.get(name)?.findLast(({ notKept }) => notKept === undefined);
  if (!previous || !isGuarded(unit) || unit.isOneshot) return undefined;

  const awaitedJobs = (one: string): string[] =>
    [...(catalog.get(one)?.flotilla.after ?? []), ...catalog.requirements(one)].filter((other) =>
      isJob(catalog.get(other)),
    );

  // A job that only systemd starts has no revisions.
  const isNewer = (job: string): boolean => {
    const { revision, generation = 0 } = state.units.get(job) ?? {};
    return revision
      ? (revision.at ?? 0) > (previous.at ?? 0)
      : generation >= (state.units.get(name)?.trial?.since ?? Infinity);
  };

  return closureOf(name, awaitedJobs).find((one) => one !== name && isNewer(one) && isRun(one));
}

const isScript = ({ name, text, mode }: Attachment): boolean =>
  (mode & 0o111) !== 0 ||
  text.startsWith("#!") ||
  /\.(sh|py|[cm]?js|ts|rb|php|pl|lua|sql)(\.secret)?$/.test(name);

/** The code that a unit runs. Its environment, configuration files and container options do not belong to that. */
function programOf(unit: Unit): string {
  const commands = ["ExecStartPre", "ExecStart", "ExecStartPost"]
    .flatMap((key) => readCommands(contextOf(unit), key))
    .map(({ words }) => containerOf(words)?.program ?? words);

  return JSON.stringify([
    commands,
    [artifactOf(unit), ...bundlesOf(unit)].map((one) => one?.hash),
    unit.attachments.filter(isScript).map(({ text }) => text),
  ]);
}

/** The paths of a unit's own data, in the form of find-change.sh. */
function pathsOf({ mount, ownState, flotilla }: Unit): string[] {
  if (mount) return [`mount:${mount.where}`];

  const own = ownState.flatMap(({ kind, text }) => (kind === "container" ? [] : text));
  const dataset =
    flotilla.restores === undefined ? flotilla.primary?.data.directory : flotilla.backupDirectory;
  return dataset === undefined ? own : [...own, dataset];
}

/**
 * The data that a service can write, by the unit that has them: its own, its project's, and those of the units that it
 * needs. Empty if it ran the same program with its `former` definition, which can read what it has written.
 */
export function dataOfNewProgram(
  { catalog }: Pick<View, "catalog">,
  name: string,
  former: Definition | undefined,
): Map<string, string[]> {
  const unit = catalog.get(name);

  // The instances of a replica set write all the time, and run a server that does not upgrade its data unasked.
  if (!former || !isGuarded(unit) || isPart(name) || unit.flotilla.primary) return new Map();

  const before = parseUnit(name, former.text, name, former.files);
  if (programOf(unit) === programOf(before) || isReloadChange(before, unit)) return new Map();

  const needed = (one: string): string[] => [
    ...catalog.requirements(one),
    ...(catalog.get(one)?.flotilla.after ?? []).flatMap(instancesOf),
  ];

  const owners = closureOf(name, needed).flatMap((one) => catalog.get(one) ?? []);
  return new Map(
    owners.map((one) => [one.name, pathsOf(one)] as const).filter(([, paths]) => paths.length > 0),
  );
}
