import type { SubmitAnswer } from "../../api/contract/unit.ts";
import { FlotillaError } from "../../util/error.ts";
import type { StartVerb } from "../commands/start.ts";
import { differenceOf } from "../output/difference.ts";
import { tell } from "../output/terminal.ts";
import { describeSecrets } from "./local-unit.ts";
import type { Candidate } from "./resolve.ts";

/** The desired states in which each verb may replace a unit. Only `start` replaces a running unit. */
const replaceable = {
  submit: ["inactive"],
  load: ["inactive", "loaded"],
  start: ["inactive", "loaded", "launched"],
} as const;

/** @throws FlotillaError `unit-differs`, after it has printed the differences */
export function refuseDifference(different: readonly Candidate[]): void {
  for (const { name, known, local } of different) {
    if (local === undefined) continue;
    tell(`Warning: unit ${name} in the cluster differs from ${local.source}`);
    for (const line of differenceOf(local, known)) tell(line);
  }
  if (different.length > 0) throw differs(different.map(({ name }) => name));
}

/** @throws FlotillaError `unit-differs` if the cluster refused the units because it has another secret */
export function refuseOtherSecrets({ units }: SubmitAnswer, candidates: readonly Candidate[]): void {
  const others = units.filter(({ outcome }) => outcome === "differs").map(({ name }) => name);
  if (others.length === 0) return;
  const secrets = candidates.flatMap(
    ({ name, local }) => (local && others.includes(name) && describeSecrets(local)) || [],
  );
  throw differs(others, secrets.length > 0 ? `the secret ${[...new Set(secrets)].join(" or ")}` : "a secret");
}

const differs = (names: readonly string[], what = "the definition"): FlotillaError =>
  new FlotillaError(
    "unit-differs",
    `nothing was changed: ${what} of ${names.join(", ")} differs from the version in the cluster`,
    {
      hint: "use --replace to update the unit",
    },
  );

/** @throws FlotillaError `unit-not-replaceable` if the verb may not replace a unit in its present state */
export function refuseReplacing(different: readonly Candidate[], verb: StartVerb): void {
  const states: readonly string[] = replaceable[verb];
  for (const { name, known } of different)
    if (known !== undefined && !states.includes(known.desired))
      throw new FlotillaError(
        "unit-not-replaceable",
        `cannot replace unit ${name} in state ${known.desired}`,
        {
          hint: known.desired === "loaded" ? "use load --replace or start --replace" : "use start --replace",
        },
      );
}
