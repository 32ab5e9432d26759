// Adds to a service what makes its files appear at their paths: bind mounts in its own mount namespace, and the calls
// of paths.sh, which explains the sources of those mounts.

import type { UnitRecord } from "../../../core/cluster/state.ts";
import { filesDirectory, unitDirectory } from "../../../core/lease/paths.ts";
import type { ScriptHooks } from "../../../core/reconcile/hooks.ts";
import { implicitInstances } from "../../../core/schedule/implicit-instances.ts";
import { definitionOn } from "../../../core/schedule/view.ts";
import { expandSpecifiers } from "../../../core/unit/name.ts";
import { contextOf, isSet, lastOf, listOf, type ParseContext } from "../../../core/unit/parse-context.ts";
import type { Unit } from "../../../core/unit/unit.ts";
import { isBelow } from "../../../core/unit/values.ts";
import { nameAtPath, type PlacedFile, placedFiles } from "../../../core/unit/wanted-files.ts";
import { shellScript } from "../../../util/shell-script.ts";
import { dropInOf, withAddedSteps } from "../../containers/scripts/added-steps.ts";

const viewDirectory = `${filesDirectory}/%n.view`;

/** The directories around a path in /etc that paths.sh may replace with a copy. Writes to the copy of data would be lost. */
function copiableAround({ flotilla }: Unit, path: string): string[] {
  const parts = path.split("/");
  const holdsData = (directory: string): boolean =>
    !!flotilla.data?.directories.some((data) => isBelow(data, directory) || isBelow(path, data));

  const around = parts.slice(2).map((_, index) => parts.slice(0, index + 2).join("/"));
  return isBelow(path, "/etc") ? around.filter((directory) => !holdsData(directory)) : [];
}

/** `=` stands for a dynamic user, who has an ID only while the service runs. */
function ownerOf(ctx: ParseContext, { owner, isSecret }: PlacedFile): string {
  const user = lastOf(ctx, "Service", "User")?.text;
  const isServiceUser = owner === undefined ? isSecret : owner === user;
  if (!isServiceUser) return owner ?? "root";

  return isSet(ctx, "Service", "DynamicUser") ? "=" : (/^[\w.-]+$/.exec(user ?? "")?.[0] ?? "root");
}

/** Only the machine knows which copies are needed, so every mount is optional, and systemd skips those without a source. */
function mountsOf(paths: readonly string[], copiable: readonly string[]): string[] {
  const ofCopies = copiable.map((directory) => {
    // systemd 252 makes the destination read-only even if it skips the mount.
    const key = directory === "/etc" ? "BindPaths" : "BindReadOnlyPaths";
    return `${key}=-${viewDirectory}/copies/${directory.split("/").length - 1}${directory}:${directory}`;
  });

  return [...ofCopies, ...paths.map((path) => `BindReadOnlyPaths=-${viewDirectory}/files${path}:${path}`)];
}

/** A drop-in can only append to a list, so it empties the list and repeats the unit's commands. */
const withFirst = (ctx: ParseContext, key: string, command: string): string[] =>
  ["", command, ...listOf(ctx, "Service", key).map(({ value }) => value)].map((value) => `${key}=${value}`);

/** The options whose paths systemd itself opens, outside the service's mount namespace. */
const openedBySystemd =
  /^([ \t]*(?:EnvironmentFile|LoadCredential\w*|(?:Condition|Assert)(?:Path|File|Directory)\w+)[ \t]*=[ \t]*(?:[^\s:/]+:|[-|!]*))(\S+)/gm;

function withAttachedPaths(record: UnitRecord, { flotilla }: Unit, ctx: ParseContext): UnitRecord {
  const redirect = (text: string): string =>
    text.replace(openedBySystemd, (whole, start: string, path: string) => {
      const name = nameAtPath(flotilla.files, expandSpecifiers(path, ctx.name) ?? "");
      return name === undefined ? whole : `${start}${filesDirectory}/%n/${name}`;
    });

  const files = (record.files ?? []).map((file) =>
    file.kind === "drop-in" ? { ...file, text: redirect(file.text) } : file,
  );
  return { ...record, text: redirect(record.text), files };
}

export function withPaths(record: UnitRecord, unit: Unit): UnitRecord {
  const placed = placedFiles(unit.flotilla.files);
  if (placed.length === 0) return record;

  const ctx = contextOf({ name: record.name, text: record.text, attachments: record.files ?? [] });
  const paths = placed.map(({ path }) => path);
  const outermost = paths.filter((path) => !paths.some((other) => other !== path && isBelow(path, other)));
  const copiable = [...new Set(outermost.flatMap((path) => copiableAround(unit, path)))];
  const entries = placed.map((file) =>
    [file.name, file.path, ownerOf(ctx, file), file.mode.toString(8)].join(":"),
  );

  const preceded = [
    "ExecCondition",
    ...(listOf(ctx, "Service", "ExecReload").length > 0 ? ["ExecReload"] : []),
  ];

  const own = shellScript("features/configuration/scripts/paths.sh", {
    UNITS: unitDirectory,
    DROP_IN: dropInOf("paths"),
    RESET: preceded.join("|"),
    ENTRIES: entries.join(" "),
    MOUNTED: outermost.join(" "),
    COPIABLE: copiable.join(" "),
  });

  const script = shellScript("features/datasets/scripts/layout.sh") + own;

  const lines = (path: string): string[] => [
    ...mountsOf(outermost, copiable),
    ...preceded.flatMap((key) => withFirst(ctx, key, `+/bin/bash ${path} show %n`)),
    `ExecStopPost=-+/bin/bash ${path} hide %n`,
  ];

  return withAddedSteps(withAttachedPaths(record, unit, ctx), { name: "paths", script, lines });
}

export const hooks: ScriptHooks = {
  extendUnit: (view, record, machine) => {
    const unit =
      definitionOn(view, record.name, machine) ?? implicitInstances(view.catalog).get(record.name)?.unit;
    return unit ? { record: withPaths(record, unit) } : {};
  },
};
