// A service whose state is only on its machine's disk cannot leave that machine. Whoever is told so needs the lines that
// make the state follow the service, and the one that declares it disposable. This file words them for each kind of unit.

import type { Catalog } from "../../../core/schedule/catalog.ts";
import { parseUnitName } from "../../../core/unit/name.ts";
import type { Unit } from "../../../core/unit/unit.ts";
import { isBelow } from "../../../core/unit/values.ts";
import type { StateDirectory } from "../options/state-directories.ts";
import { describeDirectory, hasCopies, localStateOf } from "./data-loss.ts";
import { remedyForUnsaved } from "./saved-directories.ts";
import { requiredRestoreUnitOf } from "./spec.ts";

/** The directories that keep a service on its machine, and how to change that; undefined if it has none. */
export function describeLocalState(
  catalog: Catalog,
  name: string,
): { readonly directories: string; readonly remedy: string } | undefined {
  const [unit, directories] = [catalog.get(name), localStateOf(catalog, name)];
  if (!unit || directories.length === 0) return undefined;

  return {
    directories: directories.map(describeDirectory).join(" and "),
    remedy: remedyForState(catalog, unit, directories),
  };
}

export function remedyForState(catalog: Catalog, unit: Unit, directories: readonly StateDirectory[]): string {
  if (unit.compose) return [...new Set(directories.map(remedyInProject))].join("; ");

  const isAtPath = ({ kind, text }: StateDirectory): boolean =>
    (kind === "plain" || kind === "bind") && text.startsWith("/");

  const paths = directories.filter(isAtPath).map(({ text }) => text);
  const steps = [
    ...(paths.length > 0 ? [howToCover(catalog, unit, paths)] : []),
    ...directories.filter((one) => !isAtPath(one)).map((one) => howToRelocate(catalog, unit, one)),
  ];

  // Beside a snapshot, MaxDataLoss= is about its age.
  const disposal = hasCopies(catalog, unit)
    ? "keep them in a CacheDirectory="
    : "add MaxDataLoss=infinity to [X-Flotilla]";

  return [
    `to make the data follow the service, ${steps.join(", and ")}`,
    ...(directories.some(({ kind }) => kind === "bind")
      ? ["if it only reads a mount, make that read-only"]
      : []),
    `if they are disposable, ${disposal}`,
  ].join("; ");
}

function remedyInProject({ kind, text, target = text }: StateDirectory): string {
  if (kind === "bind") {
    return `declare x-flotilla: { paths: { "${text}": replicated } } to make it follow the project, shared if every machine has the same files, or disposable; if the service only reads it, add :ro`;
  }

  return `mount a volume without driver_opts at ${target} to make it follow the project, or a tmpfs if it is disposable`;
}

function howToRelocate(catalog: Catalog, unit: Unit, { kind, text, target = "" }: StateDirectory): string {
  if (kind === "data") return `note that ${remedyForUnsaved(catalog, unit.name, text)}`;
  if (kind === "plain" || kind === "bind") return `write the absolute path of ${text} into the unit file`;

  // StateDirectory= would give the files back to root, whichever user the container has.
  const path = `/var/lib/${unit.name.replace(/\.service$/, "")}${target.replace(/[^\w.]+/g, "-")}`;
  const bind = `move them to a directory and bind-mount that (Volume=${path}:${target}, or -v), with ExecStartPre=mkdir -p ${path} in [Service]`;
  return `${bind}, and ${howToCover(catalog, unit, [path])}`;
}

function howToCover(catalog: Catalog, unit: Unit, paths: readonly string[]): string {
  const { name, runsOnce, flotilla } = unit;
  if (flotilla.primary) return `keep them below ${flotilla.primary.data.directory}, which is replicated`;

  const mount = `put them on a mount unit of the cluster (RequiresMountsFor=${paths.join(" ")} in [Unit])`;
  const lines = paths.map((path) => `Data=${path}`).join(" and ");
  if (flotilla.data) {
    const inner = flotilla.data.directories.find((one) => paths.some((path) => isBelow(one, path)));
    return inner ? `replace Data=${inner} with ${lines}` : `add ${lines} to [X-Flotilla], or ${mount}`;
  }

  const restoreUnit = requiredRestoreUnitOf(catalog, name);
  if (restoreUnit !== undefined)
    return `keep them below the directory that ${restoreUnit} restores, or ${mount}`;

  // Data= is not valid in these units.
  if (runsOnce || parseUnitName(name).template !== undefined) return mount;
  return `add ${lines} and DataStandby=yes to [X-Flotilla] (in a database template, set standby=yes), or ${mount}`;
}
