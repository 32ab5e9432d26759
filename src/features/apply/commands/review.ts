// Everything that `apply` can warn of or refuse before it acts belongs here or in the survey, because the real run, the dry run
// and `diff` share both.

import { isRefusal } from "../../../cli/exit.ts";
import { callMachine } from "../../../cli/output/machine-name.ts";
import { printJson, tell } from "../../../cli/output/terminal.ts";
import type { Session } from "../../../cli/session.ts";
import { describeWarning, localWarningsOf, submissionOf, warningsIn } from "../../../cli/units/submission.ts";
import { supports } from "../../../core/format.ts";
import { refuseIncomplete } from "../../../core/unit/unit.ts";
import { describeError, type FlotillaError } from "../../../util/error.ts";
import { checkArtifactSources } from "../../artifacts/commands/deliver.ts";
import { requestDryRun } from "./client.ts";
import { describePlan, planAsJson } from "./describe.ts";
import { type BlockedRemoval, blockedRemovals, type PruneConsent } from "./prune-guards.ts";
import { type Drifts, describeDrift } from "./repair.ts";
import { requestsOf, type Stage, stagesOf } from "./stages.ts";
import type { Survey } from "./survey.ts";

export interface Review extends Survey {
  readonly stages: readonly Stage[];
  readonly blocked: readonly BlockedRemoval[];
  /** Why the plan cannot be carried out. */
  readonly refusal: FlotillaError | undefined;
}

/** Checks the plan of a survey. Changes nothing. */
export async function review(
  session: Session,
  found: Survey,
  options: PruneConsent & { readonly dryRun?: boolean },
): Promise<Review> {
  const { client } = session;
  const { plan, units } = found;
  const cluster = { format: (await client.call("GET /v1/version")).formats?.inForce ?? 0 };
  const all = units.map(({ unit }) => unit);
  const stages = stagesOf([...plan.prerequisites, ...plan.changes], all, supports(cluster, "rollouts"));
  const submitted = plan.changes.filter(({ contents }) => contents !== "same");
  const warnings = [
    ...found.warnings,
    ...localWarningsOf(submitted),
    ...plan.degraded.map(({ template, healthy, desired }) => ({
      at: null,
      message: `${healthy} of ${desired} replicas of ${template} are healthy, because a machine is unavailable`,
    })),
  ];
  const check = async (): Promise<undefined> => {
    for (const { local, contents, desired } of submitted)
      if (contents !== "reworded" && desired !== "inactive") refuseIncomplete(local.unit, local.source);
    const requests = requestsOf(plan, stages);
    if (requests.length === 0 || !supports(cluster, "dry-run")) return;
    const answer = await requestDryRun(client, { units: submitted.map(submissionOf), requests });
    warnings.push(...warningsIn(answer, submitted));
    // The real run checks a download just before it uploads it, so that it does not download the file twice.
    const checked = submitted.filter(({ local }) => options.dryRun || !local.unit.flotilla.artifact?.isUrl);
    await checkArtifactSources(session, checked, answer.missingArtifacts);
  };
  const refusal = await check().catch((error) => (isRefusal(error) ? error : Promise.reject(error)));
  const blocked = await blockedRemovals(client, found, options);
  // The instances of a template repeat its warnings.
  const distinct = new Map(warnings.map((warning) => [describeWarning(warning), warning]));
  return { ...found, stages, warnings: [...distinct.values()], blocked, refusal };
}

/** The lines of the plan for people. */
export const describeReview = ({ plan }: Review, drifts: Drifts): string[] => [
  ...drifts.flatMap(describeDrift),
  ...describePlan(plan, callMachine),
];

/** In the real run a blocked removal is an error instead. */
export function tellWarnings({ warnings, blocked }: Review, isDryRun: boolean): void {
  for (const warning of warnings) tell(describeWarning(warning));
  for (const { flag, reason } of isDryRun ? blocked : [])
    tell(`Warning: pruning requires ${flag}: ${reason}`);
}

export function printAsJson({ plan, warnings, blocked, refusal }: Review, drifts: Drifts | undefined): void {
  printJson({
    ...planAsJson(plan),
    warnings,
    ...(blocked.length > 0 && { blocked }),
    ...(drifts && { drifts }),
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
