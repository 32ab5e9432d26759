import { existsSync } from "node:fs";
import { basename, join } from "node:path";
import type { Command } from "commander";
import { type AnswerOf, type BodyOf, type Client, heldMsFor } from "../../../api/client/client.ts";
import { inParts, unitsInParts } from "../../../api/contract/parts.ts";
import { tell } from "../../../cli/output/terminal.ts";
import type { Session } from "../../../cli/session.ts";
import { type KnownUnit, submissionOf, type Warning, withText } from "../../../cli/units/resolve.ts";
import { matchesUnit } from "../../../cli/units/selection.ts";
import { newerRenderingNote, withEarlierScripts } from "../../../compat/earlier-rendering.ts";
import { parseUnitName } from "../../../core/unit/name.ts";
import { checkLocalArtifacts } from "../../artifacts/commands/check.ts";
import { rethrowFor } from "../../containers/decisions/compose/hints.ts";
import { composeFileNames } from "../../containers/options/compose.ts";
import { isContainer } from "../../containers/options.ts";
import { serviceOf } from "../../proxy/options.ts";
import type { CheckAnswer, DryRunRequest } from "../routes/hooks.ts";
import type { ComposeTree } from "./compose.ts";
import { readTree, readUnits, type SourceUnit, type Tree } from "./directory.ts";
import { isOwned, type Plan, parseKnown, planApply, toCheck } from "./plan.ts";
import type { DirectorySettings } from "./settings.ts";

/** The effect of submitting these units. Rejects if the submission would be refused. */
export async function requestCheck(
  client: Client,
  request: BodyOf<"POST /v1/units/check">,
): Promise<CheckAnswer> {
  const answers: CheckAnswer[] = [];
  for (const units of unitsInParts(request.units))
    answers.push(await client.call("POST /v1/units/check", { body: { units }, heldMs: heldMsFor(units) }));
  return { revision: answers.at(-1)?.revision ?? 0, units: answers.flatMap(({ units }) => units) };
}

type DryRunAnswer = Omit<AnswerOf<"POST /v1/dry-run">, "revision">;

/** The warnings that these requests would cause. Rejects if one of them would be refused. */
export async function requestDryRun(client: Client, request: DryRunRequest): Promise<DryRunAnswer> {
  const answers: DryRunAnswer[] = [];
  for (const body of dryRunInParts(request))
    answers.push(await client.call("POST /v1/dry-run", { body, heldMs: heldMsFor(body.units) }));
  return {
    units: answers.flatMap(({ units }) => units),
    missingArtifacts: answers.flatMap(({ missingArtifacts }) => missingArtifacts),
  };
}

/** Each batch has the requests about its own units and about units of no batch. It does not see the units of other batches. */
function dryRunInParts({ units, requests }: DryRunRequest): DryRunRequest[] {
  const given = new Set(units.map(({ name }) => name));
  return (units.length === 0 ? [[]] : unitsInParts(units)).map((part) => {
    const own = new Set(part.map(({ name }) => name));
    return {
      units: part,
      requests: requests.flatMap(({ action, names }) => {
        const seen = names.filter((name) => own.has(name) || !given.has(name));
        return inParts(seen, ({ length }) => length).map((some) => ({ action, names: some }));
      }),
    };
  });
}

const noSettings: DirectorySettings = { states: [], rendered: [], owns: undefined, warnings: [] };

/** The options of `apply` and `diff` that control how the directory is read. */
export interface ReadOptions {
  readonly allowPath?: readonly string[];
  readonly rerender?: boolean;
  readonly pull?: boolean;
}

export const addReadOptions = (command: Command): Command =>
  command
    .option(
      "--allow-path <path>",
      "also read files under this path outside the directory; may be repeated",
      (path: string, paths: readonly string[] = []) => [...paths, path],
    )
    .option("--pull", "look up every image in its registry, whatever its pull_policy")
    .option(
      "--rerender",
      "update units that an earlier release rendered from a shipped template, or whose images it did not pin",
    );

export interface Survey {
  readonly plan: Plan;
  readonly units: readonly SourceUnit[];
  readonly tree: Tree;
  /** The directory has a Compose file. */
  readonly isProject: boolean;
  readonly known: readonly KnownUnit[];
  readonly warnings: readonly Warning[];
}

/** Reads a directory and the cluster, and plans the changes. Changes nothing. */
export async function survey(
  session: Session,
  directory: string,
  how: { readonly isPruning: boolean; readonly isRetrying: boolean },
  options: ReadOptions & { readonly dryRun?: boolean } = {},
  unpullable: readonly string[] = [],
): Promise<Survey> {
  const { client } = session;
  const { allowPath, rerender = false, pull = false, dryRun = false } = options;
  let { known, tree, compose } = await readDirectory(session, directory, rerender, unpullable, allowPath);
  const stated = tree.settings === undefined ? noSettings : await readSettingsIn(tree.settings, tree, known);
  const settings = compose?.withInstances(stated) ?? stated;
  const {
    units: given,
    outdated,
    warnings: ofFiles,
  } = await readUnits(client, tree, settings, known, rerender);
  const warnings = [...ofFiles];
  // The units of a Compose project depend on its images, which are known only once they are pinned.
  const revise = async (pinned: readonly SourceUnit[]): Promise<readonly SourceUnit[] | undefined> => {
    const revised = compose?.withImageVolumes(pinned);
    if (!revised) return undefined;
    [compose, tree] = [revised, revised.tree];
    return (await readUnits(client, tree, settings, known, rerender)).units;
  };
  const toBuild: string[] = [];
  const read = !given.some(({ unit }) => isContainer(unit.text))
    ? given
    : await (await import("../../containers/commands/image.ts"))
        .pinImages(session, given, {
          known,
          isUpdating: true,
          isPulling: pull,
          pullPolicies: compose?.pullPolicies,
          isDryRun: dryRun,
          repinWith: rerender ? undefined : "apply --rerender",
          warn: (warning) => warnings.push(warning),
          readCredentials: async () => compose && tree.read(join(directory, "auth.json")),
          revise,
          onPullFailure: (reference, { message }) => {
            if (!compose?.buildable?.includes(reference)) return;
            tell(`Note: ${message}; building it instead`);
            toBuild.push(reference);
          },
        })
        .catch((error) => (toBuild.length > 0 ? undefined : Promise.reject(error)));
  if (!read) return survey(session, directory, how, options, [...unpullable, ...toBuild]);
  const owns = compose?.ownsOf(settings, read) ?? settings.owns;
  const byName = new Map(known.map((unit) => [unit.name, unit]));
  // A new instance must not differ from its template.
  const knownAs = (name: string): KnownUnit | undefined =>
    byName.get(name) ?? byName.get(parseUnitName(name).template ?? "");
  const kept = rerender
    ? read
    : await Promise.all(read.map((local) => withEarlierScripts(local, knownAs(local.unit.name))));
  const withOldScripts = kept.filter((local, index) => local !== read[index]).map(({ unit }) => unit.name);
  const named = compose?.withoutTemporaryPaths(kept) ?? kept;
  const units = how.isPruning ? withPrunedRoutes(named, known, owns) : named;
  for (const name of new Set([...outdated, ...withOldScripts]))
    tell(newerRenderingNote(name, "apply --rerender"));
  await checkLocalArtifacts(
    units.map((local) => ({ name: local.unit.name, known: byName.get(local.unit.name), local })),
  );
  const open = toCheck(units, known).map((local) =>
    submissionOf({ name: local.unit.name, known: byName.get(local.unit.name), local }),
  );
  const { units: checked } =
    open.length === 0 ? { units: [] } : await requestCheck(client, { units: open }).catch(rethrowFor(units));
  const plan = planApply(units, known, { ...settings, owns }, checked, how);
  return {
    units,
    tree,
    known,
    isProject: compose !== undefined,
    warnings: [...(compose?.warnings ?? []), ...warnings],
    plan,
  };
}

/** Loads the conversion only where there is a Compose file. */
async function readDirectory(
  { client, signal }: Session,
  directory: string,
  isRerendering: boolean,
  unpullable: readonly string[],
  allowed: readonly string[] = [],
): Promise<Pick<Survey, "known" | "tree"> & { readonly compose?: ComposeTree }> {
  const listing = client.units({ text: true }).then(({ units }) => units.map(withText));
  const found = composeFileNames.filter((name) => existsSync(join(directory, name)));
  if (found.length === 0) {
    const [known, tree] = await Promise.all([listing, readTree(directory, allowed)]);
    return { known, tree };
  }
  const [known, { readComposeTree }] = await Promise.all([listing, import("./compose.ts")]);
  const compose = await readComposeTree(
    directory,
    found,
    known,
    allowed,
    { client, signal },
    isRerendering,
    unpullable,
  );
  // A build may have taken minutes.
  return { known: (await client.units({ text: true })).units.map(withText), tree: compose.tree, compose };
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

/** Lets each unit take over the routes of services that are pruned entirely and share a host name with it. */
function withPrunedRoutes(
  units: readonly SourceUnit[],
  known: readonly KnownUnit[],
  owns: readonly string[] | undefined,
): readonly SourceUnit[] {
  const present = known.filter(({ isDestroyed }) => !isDestroyed);
  const foreign = present.filter(({ name }) => !isOwned(name, owns));
  const kept = new Set([...units.map(({ unit }) => unit), ...foreign].map(({ name }) => serviceOf(name)));
  const pruned = present.filter(({ name }) => !kept.has(serviceOf(name))).map(parseKnown);
  return units.map((local) => {
    const hosts = local.unit.flotilla.routes.map(({ host }) => host);
    const former = pruned.filter(({ flotilla }) => flotilla.routes.some(({ host }) => hosts.includes(host)));
    const routesOf = [...new Set(former.map(({ name }) => serviceOf(name)))];
    return routesOf.length === 0 ? local : { ...local, routesOf };
  });
}
