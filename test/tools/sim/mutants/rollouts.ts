import { edit, type Mutant, ofScene } from "./mutant.ts";

export const rolloutMutants: Readonly<Record<string, Mutant>> = {
  "rollout-not-resumed": ofScene(
    "rollouts",
    edit("a new leader continues every rollout", /the rollout does not end/, [
      "features/rollouts/controller.ts",
      "!followed.has(name)) followed.set",
      "rollout.serial === 0 && !followed.has(name)) followed.set",
    ]),
  ),
  "step-not-verified": ofScene(
    "rollouts",
    edit("a step ends only when its units are up", /two copies together/, [
      "features/rollouts/decisions/hooks.ts",
      "const conditions = conditionsOf(facts, step);\n  if (conditions.some(",
      "const conditions = [];\n  if (conditions.some(",
    ]),
  ),
};
