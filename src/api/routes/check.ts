import { includes } from "../../cluster/token.ts";
import { FlotillaError } from "../../error.ts";
import { checkUnits } from "../../leader/orders/check-order.ts";
import type { GivenUnit } from "../../leader/orders/given-unit.ts";
import { checkAnswer, checkRequest } from "../contract/check.ts";
import { type Route, route } from "../server/route.ts";
import { confirmed, type Leading, revisionOf } from "./leading.ts";

export const checkRoutes: readonly Route[] = [
  route("POST /v1/units/check", "read", {
    summary: "Check the effect of submitting these units, without changing anything",
    isKeyless: true,
    body: checkRequest,
    answer: checkAnswer,
    handle: async ({ leading, body, role, isAnybody }) => {
      // The answer says whether a guess at hidden values is right.
      if (isAnybody)
        throw new FlotillaError("forbidden", "permission denied: a token or a certificate is required");
      await confirmed(leading);
      const units = includes(role, "operate") ? body.units : body.units.map(withKnownSecrets(leading));
      return { ...revisionOf(leading), units: await checkUnits(leading.leader, units) };
    },
  }),
];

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
