import type { Client } from "./client.ts";

/** Members with this format know names of machines. Others refuse them. */
const FORMAT_WITH_NAMES = 5;

export const knowsNames = async (client: Pick<Client, "call">): Promise<boolean> =>
  (await client.call("GET /v1/version")).formats.max >= FORMAT_WITH_NAMES;
