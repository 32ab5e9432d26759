// A unit on the command line may be a name, the path of a file, or a unit template that has yet to be rendered. This
// file turns each into the unit's name in the cluster and its source on this host.

import { dirname, join } from "node:path";
import { unitTypes, unplaceableTypes } from "../../core/unit/name.ts";
import type { GivenFile } from "../../core/unit/unit.ts";
import { isJinjaFile, withoutTemplateSuffix } from "../../template/file-name.ts";
import type { Settings } from "../../template/template.ts";
import { usageError } from "../exit.ts";
import { tell } from "../output/terminal.ts";

/** An argument for a unit: its name in the cluster, and the path of its file on this host, which may not exist. */
export interface UnitArgument {
  readonly name: string;
  readonly path: string;
  /** For an instance: its template, and the path of the template's file, which may not exist. */
  readonly template: { readonly name: string; readonly path: string } | undefined;
  /** The unit that a unit template (.njk) was rendered to. */
  readonly rendered?: string;
  /** For the service of a Quadlet file that a template has produced: that file, which is attached but not on the disk. */
  readonly quadlet?: { readonly name: string; readonly text: string } | undefined;
  /** For a unit of a package: the drop-ins that the machines have for it. */
  readonly dropIns?: readonly GivenFile[];
  /** The digest of the template and its values. */
  readonly inputs?: string | undefined;
}

export interface TemplateSettings {
  /** `name=value`, as given with --set. */
  readonly set?: readonly string[];
  /** Files of values. */
  readonly values?: readonly string[];
}

const knownSuffix = new RegExp(`\\.(${[...unitTypes, ...unplaceableTypes].join("|")})$`);

/** Whether a file of this name holds a unit, also of a kind that no cluster takes. */
export const isUnitFile = (name: string): boolean => knownSuffix.test(name);

/** `app.j2` remains short for the unit `app.j2.service`. */
const isTemplateArgument = (argument: string): boolean =>
  argument.endsWith(".njk") || (isJinjaFile(argument) && isUnitFile(withoutTemplateSuffix(argument)));

const instanceName = /^([^@]+@).+(\.\w+)$/;

function pathOf(argument: string): string {
  const stem = isTemplateArgument(argument) ? withoutTemplateSuffix(argument) : argument;
  return knownSuffix.test(stem) ? stem : `${stem}.service`;
}

export function unitNameOf(argument: string): string {
  const path = pathOf(argument);
  return path.slice(path.lastIndexOf("/") + 1);
}

/** `dir/foo` means the unit `foo.service`, and the file `dir/foo.service`. */
export function parseUnitArgument(argument: string): UnitArgument {
  const [name, path] = [unitNameOf(argument), pathOf(argument)];
  const instance = instanceName.exec(name);
  if (instance === null) return { name, path, template: undefined };

  const template = `${instance[1]}${instance[2]}`;
  return { name, path, template: { name: template, path: join(dirname(path), template) } };
}

/** Each unit once, in the order given. @throws FlotillaError `usage` without any */
export const unitNamesOf = (given: readonly string[]): string[] =>
  unique(given.map((argument) => ({ name: unitNameOf(argument) }))).map(({ name }) => name);

/**
 * Parses each unit once, and renders unit templates, because the unit's name may depend on the settings.
 * @throws FlotillaError `usage` for settings without a unit template
 */
export async function renderUnitArguments(
  given: readonly string[],
  settings: TemplateSettings,
): Promise<UnitArgument[]> {
  const isSet = settings.values !== undefined || (settings.set ?? []).length > 0;
  if (isSet && !given.some(isTemplateArgument)) {
    throw usageError(
      "--set and --values require a unit template",
      "template names end in .njk, such as redis.service.njk; flotillactl templates lists them",
    );
  }

  return unique(
    await Promise.all(
      given.map((argument) => renderUnitArgument(argument, settings.set ?? [], settings.values)),
    ),
  );
}

export async function renderUnitArgument(
  argument: string,
  set: readonly string[] | Settings,
  values: readonly string[] | undefined,
  warn: (message: string) => void = (message) => tell(`Warning: ${message}`),
): Promise<UnitArgument> {
  if (!isTemplateArgument(argument)) return parseUnitArgument(argument);

  const { renderArgument } = await import("../../template/settings.ts");
  const { name, text, files, warnings, inputs } = await renderArgument(argument, set, values);

  for (const warning of warnings) warn(`${name}: ${warning}`);
  if (files.length > 0) {
    throw usageError(
      `${argument} needs additional files next to the unit file`,
      `run flotillactl render ${argument} --output DIR, then use DIR/${name}`,
    );
  }

  return {
    name,
    path: argument,
    template: undefined,
    rendered: text,
    inputs,
  };
}

function unique<Named extends { readonly name: string }>(units: readonly Named[]): Named[] {
  if (units.length === 0) throw usageError("no units given");
  return [...new Map(units.map((unit) => [unit.name, unit])).values()];
}
