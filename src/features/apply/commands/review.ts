// Between making a plan and carrying it out, `apply` checks it. This file collects the warnings and refusals of that
// step, such as a removal that looks like the result of an incomplete checkout. It changes nothing.

import { basename } from "node:path";
import type { Client } from "../../../api/client/client.ts";
import { readFormat } from "../../../api/client/format.ts";
import type { UnitView } from "../../../api/contract/unit.ts";
import { isRefusal } from "../../../cli/exit.ts";
import { callMachine } from "../../../cli/machines/names.ts";
import { printJson, tell } from "../../../cli/output/terminal.ts";
import type { Session } from "../../../cli/session.ts";
import { describeWarning, localWarningsOf, submissionOf, warningsIn } from "../../../cli/units/resolve.ts";
import { supports } from "../../../core/format.ts";
import { parseUnitName } from "../../../core/unit/name.ts";
import { refuseIncomplete } from "../../../core/unit/unit.ts";
import { describeError, FlotillaError } from "../../../util/error.ts";
import { checkArtifactSources } from "../../artifacts/commands/deliver.ts";
import { rethrowFor } from "../../containers/decisions/compose/hints.ts";
import { summarizeWarnings } from "../../containers/decisions/compose/warnings.ts";
import { projectsAmong } from "../../containers/options/compose.ts";
import { describeMissedRename, describePlan, planAsJson } from "./describe.ts";
import type { Tree } from "./directory.ts";
import { requestCheck, requestDryRun } from "./dry-run.ts";
import type { Plan } from "./plan.ts";
import { requestsOf } from "./planned-requests.ts";
import { type Drifts, describeDrift, maskDrift } from "./repair.ts";
import { type Stage, stagesOf } from "./stages.ts";
import type { DirectorySurvey } from "./survey.ts";

const flags = {
  pruneAll: "--prune-all",
  pruneData: "--prune-data",
  pruneSecrets: "--prune-secrets",
} as const;

export type PruneConsent = { readonly [Option in keyof typeof flags]?: boolean };

/** A removal that an incomplete checkout must not cause, and the flag that permits it. */
interface BlockedRemoval {
  readonly flag: string;
  readonly reason: string;
}

/** The removals of a plan that need a flag that the user has not given. */
async function blockedRemovals(
  client: Client,
  { plan, tree, known }: { readonly plan: Plan; readonly tree: Tree; readonly known: readonly UnitView[] },
  consent: PruneConsent,
): Promise<BlockedRemoval[]> {
  const blocked: BlockedRemoval[] = [];

  const block = (option: keyof typeof flags, reason: string): void => {
    if (!consent[option]) blocked.push({ flag: flags[option], reason });
  };

  if (removesEverything(plan)) block("pruneAll", "pruning would remove all units that the directory owns");
  const removed = new Set(plan.removed.map(({ name }) => name));
  const remaining = new Map(known.filter(({ name }) => !removed.has(name)).map((unit) => [unit.name, unit]));

  for (const unit of plan.removed) {
    if (unit.backup) block("pruneData", `${unit.name} has data that ${unit.backup.by} backs up`);
    else if (unit.isExclusive) block("pruneData", `${unit.name} is exclusive and may have data`);

    const template = remaining.get(parseUnitName(unit.name).template ?? "");
    for (const secret of consent.pruneSecrets ? [] : secretsOf(unit)) {
      if (!secretsOf(template).includes(secret) && !(await hasSecret(client, tree, unit, secret))) {
        block("pruneSecrets", `${unit.name} has the secret ${secret}, which is missing from the directory`);
      }
    }
  }

  return blocked;
}

/** Renaming every unit is no such case: the plan then adds as many units as it removes. */
const removesEverything = ({ changes, removed, stuck, unchanged }: Plan): boolean =>
  unchanged + stuck.length === 0 &&
  changes.every(({ contents }) => contents === "new") &&
  removed.length > changes.length;

const secretsOf = (unit: UnitView | undefined): string[] =>
  (unit?.files ?? []).filter(({ isSecret }) => isSecret).map(({ name }) => name);

/** A file of the same name may be the secret of another unit, so the cluster compares the contents. */
async function hasSecret(client: Client, tree: Tree, unit: UnitView, secret: string): Promise<boolean> {
  const others = (unit.files ?? [])
    .filter(({ isSecret }) => !isSecret)
    .map(({ kind, name, text = "" }) => ({ kind, name, text }));

  for (const path of tree.paths.filter((one) => basename(one) === secret)) {
    const files = [...others, { kind: "file" as const, name: secret, text: (await tree.read(path)) ?? "" }];
    const { units } = await requestCheck(client, {
      units: [{ name: unit.name, text: unit.text ?? "", files, secretsOf: unit.name }],
    });
    if (units[0]?.outcome === "unchanged") return true;
  }

  return false;
}

/** @throws FlotillaError `prune-refused` */
export function refuseBlocked(blocked: readonly BlockedRemoval[]): void {
  if (blocked.length === 0) return;

  const needed = [...new Set(blocked.map(({ flag }) => flag))].join(" ");
  const lines = ["refusing to prune; nothing was changed", ...blocked.map(({ reason }) => `  ${reason}`)];
  throw new FlotillaError("prune-refused", lines.join("\n"), {
    hint: `check that the checkout is complete, including submodules, and that owns in flotilla.toml excludes the units of other directories; if the removal is intended, add ${needed}`,
  });
}

// Everything that `apply` can warn of or refuse before it acts belongs here or in the survey, because the real run, the dry run
// and `diff` share both.

interface Review extends DirectorySurvey {
  readonly stages: readonly Stage[];
  readonly blocked: readonly BlockedRemoval[];
  /** Why the plan cannot be executed. */
  readonly refusal: FlotillaError | undefined;
}

/** Checks the plan of a survey. Changes nothing. */
export async function review(
  session: Session,
  found: DirectorySurvey,
  options: PruneConsent & { readonly dryRun?: boolean },
): Promise<Review> {
  const { client } = session;
  const { plan, units } = found;
  const cluster = await readFormat(client);
  const all = units.map(({ unit }) => unit);
  const stages = stagesOf([...plan.prerequisites, ...plan.changes], all, supports(cluster, "rollouts"));
  const submitted = plan.changes.filter(({ contents }) => contents !== "same");

  const warnings = [
    ...found.warnings,
    ...localWarningsOf(submitted),
    ...projectsAmong(plan.ofOtherProjects.filter((unit) => plan.removed.includes(unit))).map(({ name }) => ({
      at: null,
      message: `--prune removes the project ${name}; to keep it, list this directory's units under owns in flotilla.toml`,
    })),
    ...plan.missedRenames.map((rename) => ({ at: null, message: describeMissedRename(rename, plan) })),
    ...plan.degraded.map(({ template, healthy, desired }) => ({
      at: null,
      message: `${healthy} of ${desired} replicas of ${template} are healthy, because a machine is unavailable`,
    })),
  ];

  const check = async (): Promise<undefined> => {
    for (const { local, contents, desired } of submitted) {
      if (contents !== "reworded" && desired !== "inactive") refuseIncomplete(local.unit, local.source);
    }

    const requests = requestsOf(plan, stages);
    if (requests.length === 0 || !supports(cluster, "dry-run")) return;

    const answer = await requestDryRun(client, { units: submitted.map(submissionOf), requests });
    warnings.push(...warningsIn(answer, submitted));

    // The real run checks a download just before it uploads it, so that it does not download the file twice.
    const checked = submitted.filter(({ local }) => options.dryRun || !local.unit.flotilla.artifact?.isUrl);
    await checkArtifactSources(session, checked, answer.missingArtifacts);
  };

  const refusal = await check()
    .catch(rethrowFor(found.units))
    .catch((error) => (isRefusal(error) ? error : Promise.reject(error)));

  const blocked = await blockedRemovals(client, found, options);

  // The instances of a template repeat its warnings.
  const distinct = new Map(warnings.map((warning) => [describeWarning(warning), warning]));
  return { ...found, stages, warnings: [...distinct.values()], blocked, refusal };
}

/** The plan as text. */
export const describeReview = ({ plan }: Review, drifts: Drifts): string[] => [
  ...drifts.flatMap(describeDrift),
  ...describePlan(plan, callMachine),
];

/** In the real run a blocked removal is an error instead. */
export function tellWarnings({ warnings, blocked }: Review, isDryRun: boolean): void {
  for (const warning of summarizeWarnings(warnings)) tell(describeWarning(warning));
  for (const { flag, reason } of isDryRun ? blocked : []) {
    tell(`Warning: pruning requires ${flag}: ${reason}`);
  }
}

export function printAsJson(
  { plan, warnings, staleImages, blocked, refusal }: Review,
  drifts: Drifts | undefined,
): void {
  printJson({
    ...planAsJson(plan),
    warnings: warnings.map(({ topic: _, ...warning }) => warning),
    staleImages,
    ...(blocked.length > 0 && { blocked }),
    ...(drifts && { drifts: drifts.map(maskDrift) }),
    ...(refusal && { refusal: refusalAsJson(refusal) }),
  });
}

/** Rethrows an error of the survey. With `--json` it first prints a refusal, although there is no plan. */
export const refuseSurvey =
  ({ json }: { readonly json?: boolean }) =>
  (error: unknown): never => {
    if (json && isRefusal(error)) printJson({ refusal: refusalAsJson(error) });
    throw error;
  };

const refusalAsJson = (error: FlotillaError) => ({
  code: error.code,
  at: error.at ?? null,
  message: describeError(error),
  hint: error.hint ?? null,
});
