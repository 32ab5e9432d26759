// The directory of an apply may have unit files, templates and a Compose project. This file turns all of them into
// definitions that can be compared with the cluster's, with their container images pinned. Start at `readSources`.

import { existsSync } from "node:fs";
import { basename, join } from "node:path";
import type { Command } from "commander";
import { exitCodeOf, exitCodes, usageError } from "../../../cli/exit.ts";
import { tell } from "../../../cli/output/terminal.ts";
import type { Session } from "../../../cli/session.ts";
import { type KnownUnit, type Warning, withText } from "../../../cli/units/resolve.ts";
import { matchesUnit } from "../../../cli/units/selection.ts";
import { addEnvFileOption, type EnvFileOption } from "../../containers/commands/env-file-option.ts";
import { composeFileNames } from "../../containers/options/compose.ts";
import { isContainer } from "../../containers/options.ts";
import type { ComposeTree } from "./compose.ts";
import { readTree, type Tree } from "./directory.ts";
import { readUnits, type SourceUnit } from "./directory-units.ts";
import type { DirectorySettings } from "./settings.ts";

/** The options of `apply` and `diff` that control how the directory is read. */
export interface ReadOptions extends EnvFileOption {
  readonly allowPath?: readonly string[];
  readonly rerender?: boolean;
  readonly pull?: boolean;
}

export const addReadOptions = (command: Command): Command =>
  addEnvFileOption(command)
    .option(
      "--allow-path <path>",
      "also read files under this path outside the directory; may be repeated",
      (path: string, paths: readonly string[] = []) => [...paths, path],
    )
    .option("--pull", "look up every image in its registry, whatever its pull_policy")
    .option(
      "--rerender",
      "update units that an earlier release rendered or converted differently, or whose images it did not pin",
    );

export interface ReadRequest extends ReadOptions {
  readonly directory: string;
  readonly isPruning: boolean;
  readonly pruneData?: boolean | undefined;
  readonly dryRun?: boolean;
  /** The images to build, because they cannot be pulled. */
  readonly unpullable?: readonly string[];
}

export interface Sources {
  readonly units: readonly SourceUnit[];
  readonly tree: Tree;
  readonly compose?: ComposeTree;
  readonly settings: DirectorySettings;
  /** The units of the cluster. */
  readonly known: readonly KnownUnit[];
  readonly warnings: readonly Warning[];
  /** The names of the images of which the machines may run an older one. */
  readonly staleImages?: readonly string[];
}

/** An image that has to be built changes the conversion of its project, so the directory is then read again. */
export async function readSources(session: Session, request: ReadRequest): Promise<Sources> {
  const unpullable: string[] = [];
  for (;;) {
    const sources = await readDefinitions(session, { ...request, unpullable });
    const result = await withPinnedImages(session, sources, request);
    if ("units" in result) return result;

    unpullable.push(...result.unpullable);
  }
}

const noSettings: DirectorySettings = { states: [], rendered: [], owns: undefined, warnings: [] };

async function readDefinitions(session: Session, request: ReadRequest): Promise<Sources> {
  const files = await readFiles(session, request).catch(async (error) => {
    if (exitCodeOf(error) === exitCodes.unreachable) {
      const { tellMistakeIn } = await import("./offline-check.ts");
      await tellMistakeIn(request.directory, request.allowPath ?? [], request.envFile);
    }

    throw error;
  });

  const { known, tree, compose } = files;
  const stated = tree.settings === undefined ? noSettings : await readSettingsIn(tree.settings, tree, known);
  const settings = compose?.withInstances(stated) ?? stated;
  const definitions = await readUnits(session.client, tree, settings, known);

  return { ...files, ...definitions, settings };
}

/** Loads the conversion only where there is a Compose file. */
async function readFiles(
  session: Session,
  request: ReadRequest,
): Promise<Pick<Sources, "known" | "tree" | "compose">> {
  const { directory, allowPath = [], envFile } = request;
  const listUnits = async () => (await session.client.units({ text: true })).units.map(withText);
  const mayHaveProject =
    (envFile ?? process.env["COMPOSE_ENV_FILES"] ?? process.env["COMPOSE_FILE"]) !== undefined ||
    [...composeFileNames, ".env"].some((name) => existsSync(join(directory, name)));
  const found = mayHaveProject ? (await import("./compose.ts")).composeFilesIn(directory, envFile) : [];

  if (found.length === 0) {
    if (envFile) throw usageError(`--env-file applies to a Compose project, but ${directory} has none`);

    const [known, tree] = await Promise.all([listUnits(), readTree(directory, allowPath)]);
    return { known, tree };
  }

  const [known, { readComposeTree }] = await Promise.all([listUnits(), import("./compose.ts")]);
  const compose = await readComposeTree(session, request, found, known);

  // A build may have taken minutes.
  return { known: await listUnits(), tree: compose.tree, compose };
}

/** Loads the schema of the file only where there is one. */
async function readSettingsIn(
  path: string,
  tree: Tree,
  known: readonly KnownUnit[],
): Promise<DirectorySettings> {
  const { readDirectorySettings } = await import("./settings.ts");
  return readDirectorySettings(
    path,
    (earlier, name) =>
      known.some((unit) => !unit.isDestroyed && matchesUnit(earlier, unit.name)) &&
      !tree.units.some((file) => matchesUnit(name, basename(file))),
  );
}

/** Pins the images of the containers, or returns those that cannot be pulled but can be built. */
async function withPinnedImages(
  session: Session,
  sources: Sources,
  { directory, rerender = false, pull = false, dryRun = false }: ReadRequest,
): Promise<Sources | { readonly unpullable: readonly string[] }> {
  if (!sources.units.some(({ unit }) => isContainer(unit.text))) return sources;

  const { pinImages } = await import("../../containers/commands/image.ts");
  const { known, settings, compose } = sources;
  const warnings = [...sources.warnings];
  const unpullable: string[] = [];
  const stale = new Set<string>();
  const conversions: ComposeTree[] = [];

  try {
    const units = await pinImages(session, sources.units, {
      known,
      isUpdating: true,
      isPulling: pull,
      pullPolicies: compose?.pullPolicies,
      isDryRun: dryRun,
      repinWith: rerender ? undefined : "apply --rerender",
      warn: (warning) => warnings.push(warning),
      onStale: (reference) => stale.add(reference),
      readCredentials: async () => compose?.tree.read(join(directory, "auth.json")),
      // The units of a Compose project depend on its images, which are known only once they are pinned.
      revise: async (pinned) => {
        const conversion = compose?.withImageVolumes(pinned);
        if (!conversion) return undefined;

        conversions.push(conversion);
        return (await readUnits(session.client, conversion.tree, settings, known)).units;
      },
      onPullFailure: (reference, { message }) => {
        if (!compose?.buildable?.includes(reference)) return;
        tell(`Note: ${message}; building it instead`);
        unpullable.push(reference);
      },
    });

    const revised = conversions.at(-1);
    return {
      ...sources,
      ...(revised && { compose: revised, tree: revised.tree }),
      units,
      warnings,
      staleImages: [...stale],
    };
  } catch (error) {
    if (unpullable.length === 0) throw error;
    return { unpullable };
  }
}
