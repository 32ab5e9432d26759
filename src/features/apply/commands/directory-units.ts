// Not every unit that `flotillactl apply` submits has a file of its own. `readUnits` derives the units from the files
// that directory.ts has found: it renders templates, converts Quadlet files and adds instances. plan.ts compares the
// result with the cluster.

import { basename, dirname, join, resolve } from "node:path";
import type { Client } from "../../../api/client/client.ts";
import type { UnitView } from "../../../api/contract/unit.ts";
import {
  parseUnitArgument,
  renderUnitArgument,
  type UnitArgument,
} from "../../../cli/arguments/unit-args.ts";
import { type LocalUnit, readDropIns, readLocalUnit, withTypeFaults } from "../../../cli/units/local-unit.ts";
import type { KnownUnit, Warning } from "../../../cli/units/resolve.ts";
import { isGlob } from "../../../cli/units/selection.ts";
import { isJinjaFile, isTemplateFile } from "../../../template/file-name.ts";
import { FlotillaError } from "../../../util/error.ts";
import { type LoneDropIns, takePackagedUnits } from "../../adoption/commands/packaged-units.ts";
import { checkReplacedOrigin } from "../../containers/decisions/names.ts";
import { checkSwitchedVolumes } from "../../containers/decisions/switched-volumes.ts";
import { isQuadlet } from "../../containers/options.ts";
import { instancesOf } from "../../datasets/options/replica-set.ts";
import { declaresReplicaSet } from "../../replica-sets/commands/replica-set.ts";
import { givenTwice, locate, settingsName, type Tree } from "./directory.ts";
import { isFallback, rivalOf } from "./fallback-proxy.ts";
import type { DirectorySettings, RenderedSource } from "./settings.ts";

/** A unit of a directory, with its drop-ins and files. */
export interface SourceUnit extends LocalUnit {
  /** An instance that the directory does not list. It is updated with its template, and keeps its desired state. */
  readonly isFollower: boolean;
}

/**
 * The units that a directory holds or names. `known` are those of the cluster.
 * @throws FlotillaError for every mistake in a file, `unit-given-twice`, `unit-not-found`, `drop-in-alone`
 */
export async function readUnits(
  client: Client,
  tree: Tree,
  settings: DirectorySettings,
  known: readonly KnownUnit[],
): Promise<{
  readonly units: readonly SourceUnit[];
  readonly warnings: readonly Warning[];
}> {
  const warnings: Warning[] = [...settings.warnings];
  const files = tree.units.map(parseUnitArgument);
  const results = await renderAll(tree, settings.rendered, warnings);
  const renderings = results.filter(({ name }) => !isQuadlet(name));
  const quadlets = [...files, ...results].filter(({ name }) => isQuadlet(name));
  const generated = await generate(client, tree, quadlets, warnings);

  // The entry for a fallback proxy gives way to a unit of the same name, such as the user's own ingress.service.
  const hasNamesake = (unit: UnitArgument): boolean =>
    [...files, ...renderings, ...generated].some(
      ({ name, rendered }) => name === unit.name && !isFallback(rendered),
    );

  const rendered = renderings.filter((unit) => !(isFallback(unit.rendered) && hasNamesake(unit)));
  const own = [...files.filter(({ name }) => !isQuadlet(name)), ...rendered, ...generated];
  const byName = new Map<string, UnitArgument>();

  for (const unit of own) {
    const other = byName.get(unit.name);
    if (other) throw givenTwice(unit.name, other.path, unit.path);
    byName.set(unit.name, unit);
  }

  const units = new Map(known.map((unit) => [unit.name, unit]));

  const lone = await loneDropIns(tree, [...own, ...quadlets]);
  const packaged = await takePackagedUnits(client, lone, [...byName.keys()], known, (one) =>
    warnings.push(one),
  );
  for (const unit of packaged) byName.set(unit.name, unit);

  // Instances have no files. They come from flotilla.toml, as in start = ["web@1"], or from a replica set, which always has three.
  for (const instance of namedInstances(settings, byName)) byName.set(instance.name, instance);

  for (const template of [...byName.values()].filter(({ name }) => name.endsWith("@.service"))) {
    if (declaresReplicaSet(template.name, template.rendered ?? (await tree.read(template.path)))) {
      for (const name of instancesOf(template.name)) {
        byName.set(name, byName.get(name) ?? instanceOf(name, template));
      }
    }
  }

  // The directory may have only web@.service, because `scale` created the instances. They follow their template.
  const followers = followersAmong(known, byName);

  const all = await Promise.all([
    ...[...byName.values()].map((unit) => read(tree, unit, false, units)),
    ...followers.map((unit) => read(tree, unit, true, units)),
  ]);

  const applied = withoutNeedlessFallback(all, known, warnings);
  const definitions = applied.map(({ unit }) => unit);
  const messages = [
    ...definitions.flatMap((unit) => checkReplacedOrigin(unit, units.get(unit.name)) ?? []),
    ...checkSwitchedVolumes(definitions, units),
  ];
  warnings.push(...messages.map((message) => ({ at: null, message })));

  return { units: applied, warnings };
}

function withoutNeedlessFallback(
  all: readonly SourceUnit[],
  known: readonly UnitView[],
  warnings: Warning[],
): SourceUnit[] {
  const local = all.map(({ unit }) => unit);
  return all.filter(({ unit }) => {
    const rival = rivalOf(unit, local, known);
    if (rival) {
      warnings.push({
        at: settingsName,
        message: `the fallback proxy is not applied, because ${rival.name} takes its place or its ports; remove its entry, or its parameter fallback`,
      });
    }

    return !rival;
  });
}

/** The directory determines the instances of a template only if it lists at least one. */
function followersAmong(
  known: readonly UnitView[],
  byName: ReadonlyMap<string, UnitArgument>,
): UnitArgument[] {
  const counted = new Set([...byName.values()].map(({ template }) => template?.name));
  return known.flatMap(({ name, isDestroyed }) => {
    const template = byName.get(parseUnitArgument(name).template?.name ?? "");
    if (!template || isDestroyed || counted.has(template.name)) return [];
    return [instanceOf(name, template)];
  });
}

/** An instance is read from its template. */
async function read(
  tree: Tree,
  unit: UnitArgument,
  isFollower: boolean,
  known: ReadonlyMap<string, UnitView>,
): Promise<SourceUnit> {
  const ownerOf = (secrets: readonly string[]) =>
    [unit.name, unit.template?.name ?? ""].find((name) => {
      const files = known.get(name)?.files ?? [];
      return secrets.every((secret) => files.some((file) => file.isSecret && file.name === secret));
    });

  const text = unit.rendered ?? (await tree.read(unit.path));
  const source = text === undefined ? (unit.template?.path ?? unit.path) : unit.path;
  const contents = text ?? (await tree.read(source)) ?? "";
  const stored = (known.get(unit.name) ?? known.get(unit.template?.name ?? ""))?.files;
  const local = await readLocalUnit(
    unit,
    { text: contents, source },
    ownerOf,
    tree.read,
    tree.expectInside,
    stored,
  );

  return withTypeFaults({ ...local, isFollower, inputs: unit.inputs }, tree.directory);
}

/** The secret files of the directory's rendered units. */
export async function renderedSecrets(tree: Tree): Promise<string[]> {
  const { readDirectorySettings } = await import("./settings.ts");
  const { secretsNamedIn } = await import("../../containers/commands/secret-files.ts");
  const sources = tree.settings === undefined ? [] : readDirectorySettings(tree.settings).rendered;

  return (await renderAll(tree, sources, [])).flatMap(({ path, rendered = "" }) =>
    secretsNamedIn(rendered).map((name) => resolve(dirname(path), name)),
  );
}

/** Each .njk file is rendered once, unless flotilla.toml has entries for it. A .j2 file needs an entry: it may serve another tool. */
async function renderAll(
  tree: Tree,
  sources: readonly RenderedSource[],
  warnings: Warning[],
): Promise<UnitArgument[]> {
  const { directory } = tree;

  const pathOf = (name: string) =>
    [join(directory, name), join(directory, `${name}.njk`)].find((path) => tree.templates.includes(path));

  const named = new Set(sources.map(({ template }) => pathOf(template)));
  const plain = tree.templates.filter((path) => !named.has(path));
  const all = [
    ...plain.map((path) => ({ template: path, path, set: {}, values: [], at: path })),
    ...sources.map((source) => ({ ...source, path: pathOf(source.template) })),
  ];

  return Promise.all(
    all.map(async ({ template, path, set, values, at }) => {
      const warn = (message: string): void => void warnings.push({ at, message });
      const argument =
        path ?? (await locate(tree, isTemplateFile(template) ? template : `${template}.njk`, at));

      const ownValues = await Promise.all(values.map((file) => locate(tree, file, at)));
      const unit = await renderUnitArgument(argument, set, ownValues, warn).catch((error) => {
        const isOfSettings =
          error instanceof FlotillaError && /^template-(parameter|not-found)/.test(error.code);
        throw isOfSettings ? placedAt(error, at) : error;
      });

      // Attached files are relative to a template in the directory, or else to the directory itself.
      return {
        ...unit,
        path: join(path || isJinjaFile(argument) ? dirname(argument) : directory, unit.name),
      };
    }),
  );
}

const placedAt = (error: FlotillaError, at: string): FlotillaError =>
  new FlotillaError(error.code, error.message, {
    at,
    cause: error.cause,
    ...(error.hint === undefined ? {} : { hint: error.hint }),
  });

async function generate(
  client: Client,
  tree: Tree,
  quadlets: readonly UnitArgument[],
  warnings: Warning[],
): Promise<UnitArgument[]> {
  if (quadlets.length === 0) return [];

  const places = new Map<string, string>();
  for (const { name, path } of quadlets) {
    const other = places.get(name);
    if (other !== undefined) throw givenTwice(name, other, path);
    places.set(name, path);
  }

  // Refuses drop-ins from outside the directory before the generator receives them.
  for (const { path } of quadlets) await readDropIns(`${path}.d`, tree.read);
  const { generateQuadletArguments } = await import("../../containers/commands/quadlet.ts");

  return generateQuadletArguments(client, quadlets, (one) => warnings.push(one), places);
}

/** Instances that flotilla.toml names, and that have no file of their own. */
function namedInstances(
  { states }: DirectorySettings,
  known: ReadonlyMap<string, UnitArgument>,
): UnitArgument[] {
  return states.flatMap(({ pattern, at }) => {
    if (isGlob(pattern)) return [];

    const { name, template: named } = parseUnitArgument(pattern);
    if (known.has(name)) return [];

    const template = known.get(named?.name ?? "");
    if (template) return [instanceOf(name, template)];

    const missing = named ? `neither ${name} nor ${named.name}` : `no ${name}`;
    throw new FlotillaError("unit-not-found", `the directory contains ${missing}`, { at });
  });
}

const instanceOf = (name: string, template: UnitArgument): UnitArgument => ({
  name,
  path: join(dirname(template.path), name),
  template: { name: template.name, path: template.path },
  inputs: template.inputs,
  quadlet: template.quadlet,
  ...(template.rendered === undefined ? {} : { rendered: template.rendered }),
});

/** The drop-ins without a unit file. A package has to provide their unit. */
async function loneDropIns(tree: Tree, units: readonly UnitArgument[]): Promise<LoneDropIns[]> {
  const places = new Set([...tree.units, ...units.map(({ path }) => path)]);
  const lone: LoneDropIns[] = [];
  for (const directory of tree.dropIns) {
    const { name, path, template } = parseUnitArgument(directory.replace(/\.d$/, ""));
    if (places.has(path) || places.has(template?.path ?? "")) continue;

    const isElsewhere = units.some((unit) => [name, template?.name].includes(unit.name));
    if (isElsewhere || isQuadlet(name) || name.includes("@.")) {
      throw new FlotillaError("drop-in-alone", `these drop-ins have no unit file ${name}`, {
        at: directory,
        hint: "put the drop-in directory next to its unit file",
      });
    }

    const other = lone.find((one) => basename(one.path) === name);
    if (other) throw givenTwice(name, `${other.path}.d`, directory);
    lone.push({ path, files: await readDropIns(directory, tree.read) });
  }

  return lone;
}
