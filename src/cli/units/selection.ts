// An argument of a command can be a unit's name, a glob, a template or a Compose project. This file finds the units of
// the cluster that the arguments mean. For an unknown name, the error suggests the most similar one.

import type { Client } from "../../api/client/client.ts";
import type { UnitView } from "../../api/contract/unit.ts";
import { matchGlob } from "../../core/unit/glob.ts";
import { otherMembersOf } from "../../features/containers/commands/compose-project.ts";
import { isProject, isProjectService } from "../../features/containers/decisions/project-units.ts";
import { membershipOf, projectOf } from "../../features/containers/options/compose.ts";
import { isDerived } from "../../features/datasets/options/data.ts";
import { FlotillaError } from "../../util/error.ts";
import { mostSimilar } from "../../util/similar.ts";
import { unitNameOf, unitNamesOf } from "../arguments/unit-args.ts";
import { usageError } from "../exit.ts";
import { tell } from "../output/terminal.ts";

/** Whether the text is a pattern. A path is none, because the shell expands those. */
export const isGlob = (text: string): boolean => /[*?[]/.test(text) && !text.includes("/");

/** Whether the pattern, with or without `.service` behind it, matches the whole name. Derived units match only `flotilla-...`. */
export function matchesUnit(pattern: string, name: string): boolean {
  if (isDerived(name) && !pattern.startsWith("flotilla-")) return false;

  // A backslash quotes in a glob, but in systemd's escapes, such as \x2d, it is part of the name.
  const glob = pattern.replace(/\\\\|\\(?=x)/g, "\\\\");
  return ["", ".service"].some((suffix) => name === pattern + suffix || matchGlob(glob + suffix, name));
}

interface Scope {
  /** Includes the destroyed units that are still stopping. */
  readonly withDestroyed?: boolean;
}

const within = (units: readonly UnitView[], scope: Scope = {}): UnitView[] =>
  units.filter(({ isDestroyed }) => scope.withDestroyed || !isDestroyed);

/**
 * Replaces each pattern by the names of the known units that match; names are unchanged. A pattern matches templates only if it
 * says so (`app@.*`), because commands for instances do not work on them.
 * @throws FlotillaError `unit-not-found` for a pattern that matches nothing
 */
export async function expandGlobs(
  client: Client,
  given: readonly string[],
  scope?: Scope,
): Promise<string[]> {
  if (!given.some(isGlob)) return [...given];
  const known = within((await client.units()).units, scope);
  return given.flatMap((argument) => (isGlob(argument) ? unitsMatching(known, argument) : [argument]));
}

function unitsMatching(known: readonly UnitView[], pattern: string): string[] {
  const found = known
    .filter(({ name, isTemplate }) => matchesUnit(pattern, name) && (!isTemplate || pattern.includes("@.")))
    .map(({ name }) => name);
  if (found.length > 0) return found;

  throw noMatch(pattern);
}

const noMatch = (pattern: string): FlotillaError =>
  new FlotillaError("unit-not-found", `no unit matches ${pattern}`, {
    hint: "run flotillactl list-unit-files to see all units",
  });

/** The shortest argument for a unit. */
export const shortUnitName = (name: string): string => name.replace(/\.service$/, "");

/** Whether the argument is the name of the unit's Compose project. `shop.service` is only the project's own unit. */
export const namesProjectOf = (given: string, unit: UnitView): boolean =>
  !unit.isDestroyed && projectOf(unit) === given;

/** Puts behind each name of a Compose project the names of its other units, as far as they are wanted. */
export async function expandProjects(
  client: Client,
  given: readonly string[],
  isWanted: (unit: UnitView) => boolean = () => true,
): Promise<string[]> {
  // Most names are no projects, and then the list of all units is not needed.
  const names = given.filter((one) => /^[\w-]+$/.test(one)).map((one) => `${one}.service`);
  const named = names.length > 0 ? (await client.units({ names })).units : [];
  const members = (await otherMembersOf(client, named.filter(isProject))).filter(isWanted);

  return given.flatMap((one) => [
    one,
    ...members.filter((unit) => namesProjectOf(one, unit)).map(({ name }) => name),
  ]);
}

/**
 * Returns patterns for the units that a check must cover. A template stands for its instances. A pattern without a match
 * only draws a warning, since `batch*` may match on some days and not on others.
 * @throws FlotillaError `unit-not-found` for an unknown name, or if nothing matches, because a check of nothing would pass
 */
export async function unitsToCheck(client: Client, given: readonly string[]): Promise<string[]> {
  const { units } = await client.units();
  const known = within(units);
  const patterns: string[] = [];
  const unmatched: FlotillaError[] = [];

  for (const one of await expandProjects(client, given)) {
    const name = unitNameOf(one);
    const instances = name.replace(/@?(?=\.\w+$)/, "@*");
    const candidates = /@\.\w+$/.test(name) ? [instances] : [one, name, instances];
    const found = candidates.find((pattern) => known.some((unit) => matchesUnit(pattern, unit.name)));

    if (found !== undefined) patterns.push(found);
    else if (isGlob(one)) unmatched.push(noMatch(one));
    else throw unknownError(units, [name]);
  }

  if (patterns.length === 0 && unmatched[0]) throw unmatched[0];

  for (const { message } of unmatched) tell(`Warning: ${message}`);
  return patterns;
}

/** Tests for the units that run under a name: a unit, the containers of a project, or the instances of a template. */
function runsUnder(given: string): (unit: UnitView) => boolean {
  const name = unitNameOf(given);
  return (unit) => {
    if (unit.isTemplate || isProject(unit)) return false;
    if (isGlob(given)) return matchesUnit(given, unit.name);

    const aliases = isProjectService(unit)
      ? [`${projectOf(unit)}.service`, unit.name.replace(/@.*\./, ".")]
      : [];
    return [unit.name, unit.name.replace(/@.*\./, "@."), ...aliases].includes(name);
  };
}

/** The units that run under these names, for commands that concern processes. A project's own unit has none. */
export function unitsNamed(known: readonly UnitView[], given: readonly string[]): UnitView[] {
  const tests = given.map(runsUnder);
  return known.filter((unit) => tests.some((test) => test(unit)));
}

/** @throws FlotillaError `unit-not-found` if nothing runs under one of the names */
export function expectNamed(known: readonly UnitView[], given: readonly string[]): void {
  const missing = given.find((one) => !known.some(runsUnder(one)));
  if (missing === undefined) return;
  if (isGlob(missing)) throw noMatch(missing);

  const name = unitNameOf(missing);
  const unit = known.find((one) => one.name === name);
  if (!unit) throw unknownError(known, [name]);

  throw new FlotillaError(
    "unit-not-found",
    `${missing} has no ${unit.isTemplate ? "instances" : "containers"}`,
  );
}

/** Like `selectUnit`, but a project's name stands for its only container. @throws FlotillaError `usage`, `unit-not-found` */
export async function selectService(client: Client, given: string): Promise<UnitView> {
  const [, ...services] = await expandProjects(client, [given], isProjectService);
  if (services.length <= 1) return selectUnit(client, services[0] ?? given);

  throw usageError(
    `the project ${given} has several containers`,
    `specify one of ${services.map(shortUnitName).join(", ")}`,
  );
}

/** The units that were named, by name or glob, each once. @throws FlotillaError `usage`, `unit-not-found` */
export async function selectUnits(
  client: Client,
  given: readonly string[],
  scope?: Scope,
): Promise<UnitView[]> {
  return knownUnits(client, unitNamesOf(await expandGlobs(client, given, scope)), scope);
}

/** The one unit that was named, by name or by a glob that fits only it. @throws FlotillaError `usage`, `unit-not-found` */
export async function selectUnit(client: Client, given: string, scope?: Scope): Promise<UnitView> {
  const [unit, ...others] = await selectUnits(client, [given], scope);
  if (unit !== undefined && others.length === 0) return unit;

  const names = [unit, ...others].flatMap((each) => each?.name ?? []);
  throw usageError(`${given} matches several units (${names.join(", ")}); specify only one`);
}

/** The named units, in that order. @throws FlotillaError `unit-not-found` naming every unknown one */
export async function knownUnits(
  client: Client,
  names: readonly string[],
  scope?: Scope,
): Promise<UnitView[]> {
  const { units } = await client.units({ names });
  const byName = new Map(within(units, scope).map((unit) => [unit.name, unit]));
  const missing = names.filter((name) => !byName.has(name));
  if (missing.length > 0) throw unknownError((await client.units()).units, missing);

  return names.flatMap((name) => byName.get(name) ?? []);
}

const isBeingDestroyed = (known: readonly UnitView[], name: string): boolean =>
  known.some((unit) => unit.name === name && unit.isDestroyed);

function unknownError(known: readonly UnitView[], names: readonly string[]): FlotillaError {
  const [first = ""] = names;
  const state = isBeingDestroyed(known, first) ? "is being destroyed" : "does not exist";
  const message = names.length === 1 ? `unit ${first} ${state}` : `units do not exist: ${names.join(", ")}`;

  return new FlotillaError("unit-not-found", message, {
    hint: hintAmong(known, first) ?? "run flotillactl list-unit-files to see all units",
  });
}

/** A hint with the name that was probably meant. */
export const hintFor = async (client: Client, name: string): Promise<string | undefined> =>
  hintAmong((await client.units()).units, name);

function hintAmong(units: readonly UnitView[], name: string): string | undefined {
  if (isBeingDestroyed(units, name))
    return `it is still stopping; flotillactl destroy ${name} waits for that`;

  const services = units.filter((unit) => {
    const service = membershipOf(unit)?.service;
    const names = [`${service}.service`, `${projectOf(unit)}-${service}.service`];
    return service !== undefined && names.includes(name) && !unit.isTemplate && !unit.isDestroyed;
  });
  if (services.length > 0) return `did you mean ${services.map((unit) => unit.name).join(" or ")}?`;

  const template = name.replace(/@.+(?=\.)/, "@");
  if (template !== name && units.some((unit) => unit.name === template)) {
    return `only its template ${template} does; to manage this instance, run flotillactl load ${name}`;
  }

  const similar = similarUnit(
    name,
    units.map((unit) => unit.name),
  );
  return similar === undefined ? undefined : `did you mean ${similar}?`;
}

/** The known unit with the most similar name, of any type: `mnt-data` is read as mnt-data.service, but may be a mount. */
export function similarUnit(name: string, known: readonly string[]): string | undefined {
  const stemOf = (unit: string) => unit.slice(0, unit.lastIndexOf("."));
  const typeOf = (unit: string) => unit.slice(unit.lastIndexOf("."));
  const stem = mostSimilar(stemOf(name), known.map(stemOf));
  const found = known.filter((unit) => stemOf(unit) === stem);

  // `web.servic` is read as web.servic.service; there the typing error is in the type.
  return found.find((unit) => typeOf(unit) === typeOf(name)) ?? found[0] ?? mostSimilar(stemOf(name), known);
}
