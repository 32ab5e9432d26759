// The endpoints that list, create and revoke bearer tokens. The cluster stores only the digest of a token's secret.

import { type TokenRecord, tokensToDrop } from "../../core/cluster/credentials.ts";
import { resultOf } from "../../core/leader/propose.ts";
import { systemClock } from "../../util/clock.ts";
import { type TokenView, tokenRequest, tokensAnswer } from "../contract/token.ts";
import { revisionAnswer } from "../contract/unit.ts";
import { route } from "../server/route.ts";
import { revisionOf } from "./leading.ts";

const view = ({ name, role, createdAt, expiresAt }: TokenRecord): TokenView => ({
  name,
  role,
  created: new Date(createdAt).toISOString(),
  expires: expiresAt === null ? null : new Date(expiresAt).toISOString(),
});

export const tokenRoutes = [
  route("GET /v1/tokens", "admin", {
    summary: "List bearer tokens, without their secrets",
    answer: tokensAnswer,
    handle: async ({ leading }) => ({ tokens: [...leading.leader.view.state.tokens.values()].map(view) }),
  }),
  route("POST /v1/tokens", "admin", {
    summary: "Create a bearer token from the SHA-256 of its secret",
    body: tokenRequest,
    answer: revisionAnswer,
    handle: async ({ leading, body: { expires, ...token }, key }) => {
      const dropped = tokensToDrop(leading.leader.view.state.tokens, systemClock.wall());

      // A refusal only means that a concurrent request has revoked the token.
      await Promise.all(dropped.map((name) => leading.leader.propose({ kind: "revoke-token", name })));
      const expiresAt = expires === null ? null : Date.parse(expires);
      resultOf(await leading.leader.propose({ kind: "create-token", token: { ...token, expiresAt } }, key));
      return revisionOf(leading);
    },
  }),
  route("DELETE /v1/tokens/:name", "admin", {
    summary: "Revoke a bearer token",
    answer: revisionAnswer,
    handle: async ({ leading, path, key }) => {
      resultOf(await leading.leader.propose({ kind: "revoke-token", name: path.name }, key));
      return revisionOf(leading);
    },
  }),
];
