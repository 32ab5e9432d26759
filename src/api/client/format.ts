import type { Client } from "./client.ts";

/** The storage format in force, as `supports` takes it. */
export async function readFormat(client: Pick<Client, "call">): Promise<{ readonly format: number }> {
  const { formats } = await client.call("GET /v1/version");
  return { format: formats.inForce };
}
