// `flotillactl apply` also takes a directory with a Compose file. This file converts that project into units, and
// presents them as a `Tree` like that of any other directory, so the rest of `apply` need not know the difference.

import { readdirSync } from "node:fs";
import { basename, join, resolve } from "node:path";
import { isDeepStrictEqual } from "node:util";
import type { UnitView } from "../../../api/contract/unit.ts";
import { isUnitFile } from "../../../cli/arguments/unit-args.ts";
import type { Session } from "../../../cli/session.ts";
import { readText } from "../../../cli/units/local-unit.ts";
import { matchesUnit } from "../../../cli/units/selection.ts";
import { FlotillaError } from "../../../util/error.ts";
import { convertIn, filesIn, type StagedProject, stageProject } from "../../containers/commands/compose.ts";
import { digestProject } from "../../containers/commands/compose-inputs.ts";
import { surveyStorage } from "../../containers/commands/compose-storage.ts";
import { readDefaultStorage } from "../../containers/commands/default-storage.ts";
import type { Conversion } from "../../containers/decisions/compose/convert.ts";
import { imagesToPull } from "../../containers/decisions/compose/images.ts";
import type { ProjectFiles } from "../../containers/decisions/compose/load.ts";
import type { Warning } from "../../containers/decisions/compose/warnings.ts";
import {
  CURRENT_GENERATION,
  type Described,
  projectOf,
  recordedGeneration,
} from "../../containers/options/compose.ts";
import { isQuadlet, serviceOf } from "../../containers/options.ts";
import type { PullPolicy } from "../../containers/state.ts";
import { refuseBlankedValues } from "./blanked-values.ts";
import { createBoundary, readTree, type Tree } from "./directory.ts";
import { renderedSecrets, type SourceUnit } from "./directory-units.ts";
import type { Plan } from "./plan.ts";
import type { DirectorySettings } from "./settings.ts";
import type { ReadRequest } from "./sources.ts";

export { composeFilesIn } from "../../containers/commands/compose-files.ts";

/** A directory with a Compose file. */
export interface ComposeTree {
  /** The directory's own files, and those that the project is converted to. */
  readonly tree: Tree;
  readonly warnings: readonly Warning[];
  /** See `Conversion`. */
  readonly pullPolicies?: Readonly<Record<string, PullPolicy>>;
  /** The images that can be built if they cannot be pulled. */
  readonly buildable?: readonly string[];
  /** The project with mounts for the VOLUMEs of the images to which these units are pinned. Undefined: it needs no further one. */
  withImageVolumes(units: readonly SourceUnit[]): ComposeTree | undefined;
  /** Gives the project's units the digest of its inputs. */
  withInputs(units: readonly SourceUnit[]): readonly SourceUnit[];
  /** Adds the project's instances. */
  withInstances(settings: DirectorySettings): DirectorySettings;
  /** Adds the project's units to `owns`. Without that list, the directory owns only the units that it has, not the cluster. */
  ownsOf(settings: DirectorySettings, units: readonly SourceUnit[]): readonly string[] | undefined;
  /** Whether a unit runs a service that the file still has. The file then says how many there are. */
  isOfService?(unit: Described): boolean;
  /** @throws FlotillaError `compose-invalid` */
  checkPlan?(plan: Plan): Promise<void>;
  /** For messages. A unit with an artifact needs its path to find that. */
  withoutTemporaryPaths(units: readonly SourceUnit[]): readonly SourceUnit[];
}

/**
 * Reads a directory whose top level has the Compose files `found`. A directory that can be applied
 * without them keeps that meaning, unless the file has `x-flotilla`.
 */
export async function readComposeTree(
  { client, signal, keyFiles }: Pick<Session, "client" | "signal" | "keyFiles">,
  {
    directory,
    isPruning,
    pruneData,
    dryRun,
    envFile,
    allowPath: allowed = [],
    rerender: isRerendering = false,
    unpullable = [],
  }: ReadRequest,
  found: readonly string[],
  known: readonly UnitView[],
): Promise<ComposeTree> {
  const [file = "", ...others] = found;
  const at = join(directory, file);
  const boundary = createBoundary([directory, ...allowed]);
  const present = known.filter(({ isDestroyed }) => !isDestroyed);
  const cluster = { ...deploymentOf(present), isRerendering, envFile, ...(await readCluster(client)) };
  let conversion = convertIn(directory, file, boundary, cluster);
  const members = present.filter((unit) => projectOf(unit) === conversion.name).map(({ name }) => name);
  const skipped = new Set(conversion.directories.map((path) => resolve(directory, path)));
  const own = await readTree(directory, allowed, skipped);
  const isPlain = !conversion.hasExtension;

  // If the file were ignored, --prune would remove the project.
  if (isPlain && hasUnits(own) && members.length > 0) throw lacksExtension(at);

  if (isPlain && members.length === 0 && (hasUnits(own) || (await isApplied(directory, allowed, present)))) {
    return ignoring(at, await readTree(directory, allowed));
  }

  if (!isRerendering) refuseEarlierGenerations(conversion, present, at);

  const { name, questions } = conversion;
  const isNewWithData = members.length === 0 && conversion.dataMounts.length > 0;
  const survey =
    questions[0] || cluster.prefersSync || isNewWithData
      ? await surveyStorage(client, name, questions)
      : undefined;

  const pulledImages = imagesToPull(conversion.builds, cluster.deployed).filter(
    (image) => !unpullable.includes(image),
  );

  if (survey || pulledImages.length > 0) {
    conversion = convertIn(directory, file, boundary, { ...cluster, survey, pulledImages });
  }

  const how = { isPruning, pruneData, dryRun, otherSecrets: await otherSecretsOf(conversion, own, keyFiles) };
  const staged = await stageProject(directory, conversion, present, { client, signal }, how);

  const listStaged = (): string[] => pathsIn(staged.directory);

  const isStaged = (path: string): boolean => path.startsWith(`${staged.directory}/`);
  const units = listStaged().filter((path) => isUnitFile(basename(path)));
  refuseDuplicateUnits(own, units, at);

  const instances = conversion.units.filter((name) => /@\d+\.service$/.test(name));

  const treeOf = (
    { warnings }: StagedProject,
    converted: Conversion,
    imageVolumes?: ProjectFiles["imageVolumes"],
  ): ComposeTree => ({
    tree: {
      ...own,
      units: [...own.units, ...units],
      paths: [...own.paths, ...listStaged()],
      expectInside: (path) => (isStaged(path) ? undefined : own.expectInside(path)),
      read: (path) => (isStaged(path) ? readText(path) : own.read(path)),
    },
    warnings: [
      ...others.map((other) => ({
        at: join(directory, other),
        message: `the file is ignored, because ${file} exists`,
      })),
      ...warnings.map(({ kind: _, ...warning }) => warning),
    ],
    pullPolicies: conversion.pullPolicies,
    // A refusal by the registry must not replace a running image with a build.
    buildable: pulledImages.filter(
      (image) => !present.some(({ text }) => text?.includes(`\nImage=${image}\n`)),
    ),
    withImageVolumes: (all) => {
      const volumes = new Map(
        all.map(({ unit }) => [unit.name.replace(/@?\.service$/, ""), unit.flotilla.image?.volumes ?? []]),
      );

      const next = convertIn(directory, file, boundary, {
        ...cluster,
        survey,
        pulledImages,
        imageVolumes: volumes,
      });

      const isSame = isDeepStrictEqual([next.files, next.findings], [conversion.files, conversion.findings]);
      return isSame ? undefined : treeOf(staged.revise(next), next, volumes);
    },
    withInputs: (all) => {
      const files = { ...filesIn(directory, boundary, envFile), pulledImages, imageVolumes };
      const inputs = digestProject(file, files, converted);
      return all.map((one) => (isStaged(one.source) ? { ...one, inputs } : one));
    },
    withInstances: (settings) => withLaunched(settings, instances, at),
    ownsOf: ({ owns }, all) => [
      ...(owns ?? all.map(({ unit }) => unit.name)),
      ...conversion.units,
      ...members,
    ],
    isOfService: (unit) => isOfService(conversion, unit),
    checkPlan: (plan) => refuseBlankedValues(client, converted, plan),
    withoutTemporaryPaths: (all) =>
      all.map((one) =>
        isStaged(one.source) && !one.unit.flotilla.artifact ? { ...one, source: basename(one.source) } : one,
      ),
  });

  return treeOf(staged, conversion);
}

const otherSecretsOf = async ({ builds }: Conversion, own: Tree, keyFiles: readonly string[]) =>
  builds.length > 0 ? [...keyFiles, ...(await renderedSecrets(own))] : [];

const isOfService = ({ name, services }: Conversion, unit: Described): boolean =>
  projectOf(unit) === name &&
  services.some((key) => unit.name.replace(/@.*\./, ".") === `${name}-${key}.service`);

const pathsIn = (directory: string): string[] => readdirSync(directory).map((name) => join(directory, name));

/** Launches those of `instances` whose state the settings leave open. */
const withLaunched = (settings: DirectorySettings, instances: string[], at: string): DirectorySettings => ({
  ...settings,
  states: [
    ...settings.states,
    ...instances
      .filter((name) => !settings.states.some(({ pattern }) => matchesUnit(pattern, name)))
      .map((pattern) => ({ pattern, desired: "launched" as const, at })),
  ],
});

async function readCluster(
  client: Session["client"],
): Promise<Pick<ProjectFiles, "prefersSync" | "machines"> & { suppliesScript: boolean }> {
  return {
    suppliesScript: true,
    prefersSync: (await readDefaultStorage(client)) === "sync",
    machines: (await client.machines()).machines,
  };
}

const deploymentOf = (units: readonly UnitView[]): Pick<ProjectFiles, "deployed" | "members"> => ({
  deployed: new Map(units.map(({ name, text = "" }) => [name, text])),
  members: new Map(units.map((unit) => [unit.name, { project: projectOf(unit), machine: unit.machine }])),
});

const lacksExtension = (at: string): FlotillaError =>
  new FlotillaError("compose-invalid", "a Compose file beside units or flotilla.toml needs x-flotilla", {
    at,
    hint: "nothing was changed; add the line x-flotilla: {}",
  });

/** A directory whose Compose file `at` does not count. */
function ignoring(at: string, tree: Tree): ComposeTree {
  const message =
    "the file is ignored, because the directory has units; to apply it too, add the line x-flotilla: {}";

  return {
    tree,
    warnings: [{ at, message }],
    withImageVolumes: () => undefined,
    withInputs: (same) => same,
    withInstances: (same) => same,
    ownsOf: ({ owns }) => owns,
    withoutTemporaryPaths: (same) => same,
  };
}

/**
 * Such units have no digest, and differ from every conversion, so it is unknown whether the user has changed them. Their new
 * definitions would restart them with other host names, and those of the first generation would have their ports opened in the firewall.
 */
function refuseEarlierGenerations(
  { name, units }: Conversion,
  present: readonly UnitView[],
  at: string,
): void {
  const isEarlier = (unit: UnitView): boolean =>
    projectOf(unit) === name &&
    units.includes(unit.name) &&
    recordedGeneration(unit.text ?? "") < CURRENT_GENERATION;

  const earlier = present.filter(isEarlier).map((unit) => unit.name);
  if (earlier.length === 0) return;

  throw new FlotillaError(
    "compose-invalid",
    `these units are from an earlier conversion, which cannot be compared with the project: ${earlier.join(", ")}`,
    {
      at,
      hint: "nothing was changed; diff --rerender shows the changes, and apply --rerender makes them, which restarts the project and keeps its data",
    },
  );
}

function refuseDuplicateUnits(own: Tree, units: readonly string[], at: string): void {
  const duplicate = own.units.find((path) => units.some((other) => basename(other) === basename(path)));
  if (duplicate !== undefined) {
    throw new FlotillaError(
      "unit-given-twice",
      `${basename(duplicate)} is defined twice: ${duplicate} and ${at}`,
      {
        hint: "unit names must be unique; keep the output of render outside the directory",
      },
    );
  }
}

const hasUnits = ({ units, templates, dropIns, settings }: Tree): boolean =>
  units.length + templates.length + dropIns.length > 0 || settings !== undefined;

/** Whether the cluster has a unit from a build context or a mounted directory, where only an earlier release looked for it. */
async function isApplied(
  directory: string,
  allowed: readonly string[],
  known: readonly UnitView[],
): Promise<boolean> {
  if (known.length === 0) return false;

  // An earlier release would have refused the directory for the same reason.
  const tree = await readTree(directory, allowed).catch((error) =>
    error instanceof FlotillaError ? undefined : Promise.reject(error),
  );

  const files = [...(tree?.units ?? []), ...(tree?.templates ?? [])].map((path) => basename(path, ".njk"));
  const names = new Set(files.map((name) => (isQuadlet(name) ? serviceOf(name) : name)));
  return known.some(({ name }) => names.has(name));
}
