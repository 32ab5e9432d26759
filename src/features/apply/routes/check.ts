import { z } from "zod";
import { type Of, revision, unitName } from "../../../api/contract/common.ts";
import { UNITS_PER_REQUEST_MAX } from "../../../api/contract/parts.ts";
import { desiredState, submitAnswer, submitOutcome, submitRequest } from "../../../api/contract/unit.ts";
import { confirmed, type Leading, revisionOf } from "../../../api/routes/leading.ts";
import { verifyInParts, withFileWarnings } from "../../../api/routes/unit.ts";
import { route } from "../../../api/server/route.ts";
import { includes, type Role } from "../../../core/cluster/credentials.ts";
import type { GivenUnit } from "../../../core/leader/requests/given-unit.ts";
import { FlotillaError } from "../../../util/error.ts";
import { missingArtifacts } from "../../artifacts/requests/delivery.ts";
import { checkUnits, dryRun } from "../requests/dry-run.ts";

export const checkRequest = submitRequest.pick({ units: true });
const checkAnswer = z.strictObject({
  revision,
  units: z.array(
    z.strictObject({
      name: z.string(),
      outcome: submitOutcome.describe("the outcome of submitting the unit with `replace`"),
      leaves: z.string().optional().describe("why the unit would have to move to another machine"),
    }),
  ),
});
export type CheckAnswer = Of<typeof checkAnswer>;

const plannedRequest = z.strictObject({
  action: z
    .enum(["submit", "roll", "destroy", ...desiredState.options])
    .describe(
      "submit the units with `replace`, roll them out, destroy them, or give them this desired state",
    ),
  names: z.array(unitName).min(1).max(UNITS_PER_REQUEST_MAX),
});
const dryRunRequest = z.strictObject({
  units: z
    .array(submitRequest.shape.units.element)
    .max(UNITS_PER_REQUEST_MAX)
    .describe("the definitions that the requests submit or roll out"),
  requests: z.array(plannedRequest).max(10 * UNITS_PER_REQUEST_MAX),
});
const dryRunAnswer = submitAnswer.extend({
  missingArtifacts: z
    .array(z.string())
    .describe("the checksums of the artifacts that have to be uploaded first"),
});
export type PlannedRequest = Of<typeof plannedRequest>;
export type DryRunRequest = Of<typeof dryRunRequest>;

export const checkRoutes = [
  route("POST /v1/units/check", "read", {
    summary: "Check the effect of submitting these units, without changing anything",
    isKeyless: true,
    body: checkRequest,
    answer: checkAnswer,
    handle: async (call) => {
      const units = await admit(call, call.body.units);
      return { ...revisionOf(call.leading), units: await checkUnits(call.leading.leader, units) };
    },
  }),
  route("POST /v1/dry-run", "read", {
    summary: "Check a sequence of requests for warnings and refusals, without changing anything",
    isKeyless: true,
    body: dryRunRequest,
    answer: dryRunAnswer,
    handle: async (call) => {
      const { leading, body } = call;
      const given = await admit(call, body.units);
      const units = await dryRun(leading.requests, given, body.requests);
      return {
        ...revisionOf(leading),
        units: withFileWarnings(units, await verifyInParts(leading.leader, body.units)),
        missingArtifacts: await missingArtifacts(leading.leader, given),
      };
    },
  }),
];

/** The units as this caller may have them checked. */
async function admit(
  {
    leading,
    role,
    isAnybody,
  }: { readonly leading: Leading; readonly role: Role; readonly isAnybody: boolean },
  units: readonly GivenUnit[],
): Promise<readonly GivenUnit[]> {
  // The answer says whether a guess at hidden values is right.
  if (isAnybody)
    throw new FlotillaError("forbidden", "permission denied: a token or a certificate is required");
  await confirmed(leading);
  return includes(role, "operate") ? units : units.map(withKnownSecrets(leading));
}

/** Whoever may only read must not find out secrets by trying: theirs are taken to be what the cluster has. */
const withKnownSecrets =
  ({ leader: { view } }: Leading) =>
  (unit: GivenUnit): GivenUnit => {
    const secrets = (view.state.units.get(unit.name)?.files ?? []).filter(({ isSecret }) => isSecret);
    const files = unit.files?.map(
      (file) => secrets.find(({ kind, name }) => kind === file.kind && name === file.name) ?? file,
    );
    return { ...unit, files };
  };
