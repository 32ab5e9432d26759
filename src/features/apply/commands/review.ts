// Between making a plan (survey.ts) and carrying it out, `apply` reviews it. Every warning or refusal that precedes the
// first change belongs here or in the survey, because the real run, the dry run and `diff` share both.

import type { Client } from "../../../api/client/client.ts";
import { isRefusal } from "../../../cli/exit.ts";
import type { Session } from "../../../cli/session.ts";
import {
  describeWarning,
  localWarningsOf,
  refuseLocalFaults,
  submissionOf,
  warningsIn,
} from "../../../cli/units/resolve.ts";
import { isFault } from "../../../core/unit/parse-context.ts";
import { refuseIncomplete } from "../../../core/unit/unit.ts";
import { FlotillaError, hasCode } from "../../../util/error.ts";
import { type Adoption, findAdoptions } from "../../adoption/commands/adopt.ts";
import { checkArtifactSources } from "../../artifacts/commands/deliver.ts";
import { rethrowFor } from "../../containers/decisions/compose/hints.ts";
import { projectsAmong } from "../../containers/options/compose.ts";
import { requestDatasets } from "../../datasets/commands/data.ts";
import { describeMissedRename, howToRename } from "./describe.ts";
import { requestDryRun } from "./dry-run.ts";
import type { Plan } from "./plan.ts";
import { requestsOf } from "./planned-requests.ts";
import { type BlockedRemoval, blockedRemovals, type PruneConsent } from "./prune-guards.ts";
import { type Stage, stagesOf } from "./stages.ts";
import { catalogOf } from "./succession.ts";
import type { DirectorySurvey } from "./survey.ts";

export interface Review extends DirectorySurvey {
  readonly stages: readonly Stage[];
  readonly blocked: readonly BlockedRemoval[];
  readonly adoptions: readonly Adoption[];
  /** Why the plan cannot be executed. */
  readonly refusal: FlotillaError | undefined;
}

/** Checks the plan of a survey. Changes nothing. */
export async function review(
  session: Session,
  survey: DirectorySurvey,
  options: PruneConsent & { readonly dryRun?: boolean },
): Promise<Review> {
  const { client } = session;
  const { plan, units } = survey;
  const all = units.map(({ unit }) => unit);
  const stages = stagesOf([...plan.prerequisites, ...plan.changes], all);
  const submitted = plan.changes.filter(({ contents }) => contents !== "same");
  const names = new Set(submitted.map(({ name }) => name));
  const unchanged = units.filter(({ unit }) => !names.has(unit.name)).map((local) => ({ local }));

  const warnings = [
    ...survey.warnings,
    ...localWarningsOf(submitted, (one) => !isFault(one)),
    // A correction restarts the unit, so its owner chooses the moment.
    ...localWarningsOf(unchanged, isFault),
    ...projectsAmong(plan.ofOtherProjects.filter((unit) => plan.removed.includes(unit))).map(({ name }) => ({
      at: null,
      message: `--prune removes the project ${name}; to keep it, list this directory's units under owns in flotilla.toml`,
    })),
    ...plan.missedRenames
      .filter(({ successor }) => successor.known)
      .map((rename) => ({ at: null, message: describeMissedRename(rename, plan) })),
    ...plan.possibleHandlers.map(({ name, cause }) => ({
      at: null,
      message: `${name} stays loaded, because it may be a handler of ${cause}; to launch it, run flotillactl start ${name}, or list it under start in flotilla.toml; to silence this warning, list it under load`,
    })),
    ...plan.degraded.map(({ template, healthy, desired }) => ({
      at: null,
      message: `${healthy} of ${desired} replicas of ${template} are healthy, because a machine is unavailable`,
    })),
  ];

  let adoptions: readonly Adoption[] = [];

  const check = async (): Promise<undefined> => {
    refuseLocalFaults(submitted);
    adoptions = await findAdoptions(
      session,
      plan.changes.filter(({ desired }) => desired !== "inactive"),
      catalogOf(all),
    );
    warnings.push(...adoptions.flatMap(({ warning }) => (warning ? { at: null, message: warning } : [])));
    await refuseMissedRenames(client, plan);
    for (const { local, contents, desired } of submitted) {
      const differsOnlyInComments = contents === "reworded";
      if (!differsOnlyInComments && desired !== "inactive") refuseIncomplete(local.unit, local.source);
    }

    const requests = requestsOf(plan, stages);
    if (requests.length === 0) return;

    const answer = await requestDryRun(client, { units: submitted.map(submissionOf), requests });
    warnings.push(...warningsIn(answer, submitted));

    // The real run checks a download just before it uploads it, so that it does not download the file twice.
    const checked = submitted.filter(({ local }) => options.dryRun || !local.unit.flotilla.artifact?.isUrl);
    await checkArtifactSources(session, checked, answer.missingArtifacts);
  };

  const refusal = await check()
    .catch(rethrowFor(survey.units))
    .catch((error) => (isRefusal(error) ? error : Promise.reject(error)));

  const blocked = await blockedRemovals(client, survey, options);

  // The instances of a template repeat its warnings.
  const distinct = new Map(warnings.map((warning) => [describeWarning(warning), warning]));
  return { ...survey, stages, warnings: [...distinct.values()], blocked, adoptions, refusal };
}

/** Refuses a new service that would run beside its former name, unless it has a dataset of its own. */
async function refuseMissedRenames(client: Client, plan: Plan): Promise<void> {
  const removed = new Set(plan.removed.map(({ name }) => name));
  const otherwise = plan.hasOwns ? "" : "list this directory's units under owns in flotilla.toml, or ";

  for (const { former, successor, directory, shared } of plan.missedRenames) {
    // blockedRemovals asks for consent to a directory that a removal leaves behind.
    if (successor.known || (directory !== undefined && removed.has(former))) continue;

    const { name } = successor;
    const problem =
      shared === undefined
        ? `would start without the data of ${former}`
        : `would run beside ${former}, on the same files in ${shared}`;

    const remedy =
      directory === undefined
        ? `to rename the service with its data, run ${howToRename(former, plan)}`
        : `it does not use ${directory}, so keep the former name, or name that directory in its file`;

    await requestDatasets(client, name).catch((error: unknown) => {
      if (!hasCode(error, "dataset-not-found")) throw error;

      throw new FlotillaError("data-ambiguous", `${name} ${problem}; nothing was changed`, {
        hint: `${remedy}; if it is another service, ${otherwise}first choose its machine: flotillactl data import ${name} --from MACHINE`,
      });
    });
  }
}
