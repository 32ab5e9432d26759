// The first half of `flotillactl apply`, which is all that a dry run does. It reads the directory and the cluster, has
// the cluster validate the definitions, and returns the plan.

import { parseKnown } from "../../../api/client/known-unit.ts";
import type { Session } from "../../../cli/session.ts";
import { type KnownUnit, submissionOf } from "../../../cli/units/resolve.ts";
import { listedName } from "../../../core/unit/attachment.ts";
import { checkLocalArtifacts } from "../../artifacts/commands/check.ts";
import { rethrowFor } from "../../containers/decisions/compose/hints.ts";
import type { Warning } from "../../containers/decisions/compose/warnings.ts";
import { refusePartialReplacement } from "../../containers/decisions/names.ts";
import { serviceOf } from "../../proxy/options.ts";
import type { CheckAnswer } from "../routes/hooks.ts";
import type { Tree } from "./directory.ts";
import type { SourceUnit } from "./directory-units.ts";
import { hasSecretFiles, requestCheck } from "./dry-run.ts";
import { type Change, isOwned, type Plan, planApply, toCheck } from "./plan.ts";
import { keepRenderings } from "./renderings.ts";
import { type ReadOptions, readSources } from "./sources.ts";
import { inherits } from "./succession.ts";

export interface DirectorySurvey {
  readonly plan: Plan;
  readonly units: readonly SourceUnit[];
  readonly tree: Tree;
  /** The directory has a Compose file. */
  readonly isProject: boolean;
  readonly known: readonly KnownUnit[];
  readonly warnings: readonly Warning[];
  readonly staleImages: readonly string[];
}

/** Reads a directory and the cluster, and plans the changes. Changes nothing. */
export async function survey(
  session: Session,
  directory: string,
  how: { readonly isPruning: boolean; readonly isRetrying: boolean },
  options: ReadOptions & { readonly dryRun?: boolean } = {},
): Promise<DirectorySurvey> {
  const sources = await readSources(session, { ...options, directory, isPruning: how.isPruning });
  const { known, tree, compose } = sources;
  const owns = compose?.ownsOf(sources.settings, sources.units) ?? sources.settings.owns;
  let units = compose?.withInputs(sources.units) ?? sources.units;

  // The instances of a service that is scaled to zero do not follow their template.
  units = units.filter(({ unit, isFollower }) => !(isFollower && compose?.isOfService?.(unit)));

  if (!options.rerender) units = await keepRenderings(session.client, units, known, () => "apply --rerender");
  if (compose) units = compose.withoutTemporaryPaths(units);
  if (how.isPruning) units = withPrunedRoutes(units, known, owns);

  const names = new Set(units.map(({ unit }) => unit.name));
  const gone = known.filter(({ name }) => !names.has(name) && isOwned(name, owns));
  const scaledAway = gone.filter((unit) => compose?.isOfService?.(unit));
  const pruned = how.isPruning ? gone : scaledAway;
  const definitions = units.map(({ unit }) => unit);
  refusePartialReplacement(definitions, known, pruned);

  const checked = await checkUnits(session, units, known, pruned);
  const plan = planApply(units, known, { ...sources.settings, owns }, checked, { ...how, scaledAway });
  await compose?.checkPlan?.(plan);

  return {
    units,
    tree,
    known,
    isProject: compose !== undefined,
    warnings: [...(compose?.warnings ?? []), ...sources.warnings],
    staleImages: sources.staleImages ?? [],
    plan: { ...plan, changes: await withChangedSecrets(session, plan.changes) },
  };
}

/** The cluster compares a unit as a whole, so each of several secrets takes a request. */
async function withChangedSecrets({ client }: Session, changes: readonly Change[]): Promise<Change[]> {
  const result: Change[] = [];
  for (const change of changes) {
    const { contents, known, local } = change;
    const sent = local.files.filter(({ name }) =>
      known?.files?.some((one) => one.name === name && one.isSecret),
    );
    if (contents !== "changed" || known?.text !== local.unit.text || sent.length < 2) {
      result.push(change);
      continue;
    }

    const changedSecrets: string[] = [];
    for (const name of new Set(sent.map((file) => listedName(file.name)))) {
      const files = local.files.filter((file) => listedName(file.name) === name);
      if (!(await hasSecretFiles(client, known, files))) changedSecrets.push(name);
    }

    result.push({ ...change, changedSecrets });
  }

  return result;
}

/** Checks the artifacts on this host, and has the cluster validate and compare the definitions. */
async function checkUnits(
  { client }: Session,
  units: readonly SourceUnit[],
  known: readonly KnownUnit[],
  pruned: readonly KnownUnit[],
): Promise<CheckAnswer["units"]> {
  const byName = new Map(known.map((unit) => [unit.name, unit]));

  const candidateOf = (local: SourceUnit) => ({
    name: local.unit.name,
    known: byName.get(local.unit.name),
    local,
  });

  await checkLocalArtifacts(units.map(candidateOf));
  const predecessors = pruned.filter(({ isDestroyed }) => !isDestroyed).map(parseKnown);

  // Only the dry run, which removes the holder first, can validate its successor.
  const submissions = toCheck(units, known)
    .map(candidateOf)
    .filter((candidate) => !predecessors.some((predecessor) => inherits(candidate, predecessor)))
    .map(submissionOf);
  if (submissions.length === 0) return [];

  return (await requestCheck(client, { units: submissions }).catch(rethrowFor(units))).units;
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
