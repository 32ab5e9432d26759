// The schemas of the requests and answers for bearer tokens. ../routes/token.ts has the endpoints.

import { z } from "zod";
import { roles } from "../../core/cluster/credentials.ts";
import { instant, type Of } from "./common.ts";

const tokenName = z.string().regex(/^[A-Za-z0-9][A-Za-z0-9_.-]{0,63}$/, "is not a valid token name");

export const tokenRequest = z.strictObject({
  name: tokenName,
  role: z.enum(roles),
  sha256: z
    .string()
    .regex(/^[0-9a-f]{64}$/)
    .describe("SHA-256 of the secret, in hexadecimal: the secret itself is not sent"),
  expires: instant.nullable().default(null),
});

const tokenView = z.strictObject({
  name: z.string(),
  role: z.enum(roles),
  created: instant,
  expires: instant.nullable(),
});

export const tokensAnswer = z.strictObject({ tokens: z.array(tokenView) });

export type TokenView = Of<typeof tokenView>;
