// `flotillactl token` manages bearer tokens for the API. The secret is made on this host, and the cluster receives only
// its digest.

import { type Command, InvalidArgumentError, Option } from "commander";
import type { TokenView } from "../../api/contract/token.ts";
import { parseSpanWithUnit } from "../../core/unit/values.ts";
import { addListing, type Listing } from "../output/listing.ts";
import { print, tell } from "../output/terminal.ts";
import { openSession } from "../session.ts";

const listing: Listing<TokenView> = {
  columns: {
    token: (token) => token.name,
    role: (token) => token.role,
    created: (token) => token.created,
    expires: (token) => token.expires ?? "-",
  },
  fields: "token,role,created,expires",
  rows: async (client) => [...(await client.call("GET /v1/tokens")).tokens],
  order: (token) => token.name,
  toJson: (token) => token,
};

const LIFETIME_MS_MAX = 99_999 * 86_400_000;

function duration(text: string): number {
  const ms = parseSpanWithUnit(text) ?? 0;
  if (ms < 60_000 || ms > LIFETIME_MS_MAX) {
    throw new InvalidArgumentError("Expected a time from 1min to 99999d, such as 30m, 12h or 90d.");
  }

  return ms;
}

interface CreateOptions {
  readonly role: TokenView["role"];
  readonly expires?: number;
}

export function define(token: Command): void {
  token
    .command("create <name>")
    .description("create a bearer token for the API and print its secret, which is shown only once")
    .addOption(
      new Option(
        "--role <role>",
        "read: view only; operate: also change units; admin: full access; reboot: only request a reboot slot",
      )
        .choices(["read", "reboot", "operate", "admin"])
        .makeOptionMandatory(),
    )
    .option("--expires <time>", "lifetime of the token, such as 30m, 12h or 90d", duration)
    .action(async (name: string, { role, expires }: CreateOptions, self: Command) => {
      const { client, clock } = await openSession(self);
      const { secret, sha256 } = await createSecret();
      const end = expires === undefined ? null : new Date(clock.wall() + expires).toISOString();
      await client.call("POST /v1/tokens", { body: { name, role, sha256, expires: end } });
      print(secret);
      tell(`Created token ${name} with role ${role}${end === null ? "" : `, valid until ${end}`}.`);
    });

  addListing(token.command("list").description("list the tokens, without their secrets"), listing);
  token
    .command("revoke <name>")
    .description("revoke a token")
    .action(async (name: string, _options: unknown, self: Command) => {
      await (await openSession(self)).client.call("DELETE /v1/tokens/:name", { path: { name } });
      print(`Revoked token ${name}`);
    });
}

/** A new secret, and the digest that the cluster receives, so that requests and logs never contain the secret. */
export async function createSecret(): Promise<{ readonly secret: string; readonly sha256: string }> {
  const { createHash, randomBytes } = await import("node:crypto");
  const secret = `flotilla_${randomBytes(32).toString("base64url")}`;
  return { secret, sha256: createHash("sha256").update(secret).digest("hex") };
}
