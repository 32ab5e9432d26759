// Prints a reviewed plan, as text or as JSON.

import { isRefusal } from "../../../cli/exit.ts";
import { callMachine } from "../../../cli/machines/names.ts";
import { printJson, tell } from "../../../cli/output/terminal.ts";
import { describeWarning } from "../../../cli/units/resolve.ts";
import { describeError, type FlotillaError } from "../../../util/error.ts";
import { adoptionsAsJson, describeAdoptions } from "../../adoption/commands/adopt.ts";
import { summarizeWarnings } from "../../containers/decisions/compose/warnings.ts";
import { describePlan, planAsJson } from "./describe.ts";
import { type Drifts, describeDrift, maskDrift } from "./repair.ts";
import type { Review } from "./review.ts";

/** The plan as text. */
export const describeReview = ({ plan, adoptions }: Review, drifts: Drifts): string[] => [
  ...drifts.flatMap(describeDrift),
  ...describeAdoptions(adoptions),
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
  { plan, warnings, staleImages, blocked, adoptions, refusal }: Review,
  drifts: Drifts | undefined,
): void {
  printJson({
    ...planAsJson(plan),
    warnings: warnings.map(({ topic: _, ...warning }) => warning),
    staleImages,
    ...(blocked.length > 0 && { blocked }),
    ...(adoptions.length > 0 && { adoptions: adoptionsAsJson(adoptions) }),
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
