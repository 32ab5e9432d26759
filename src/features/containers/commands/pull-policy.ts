import type { Client } from "../../../api/client/client.ts";
import type { PullPolicy } from "../state.ts";

export async function readPullPolicy(client: Client): Promise<PullPolicy> {
  return (await client.call("GET /v1/pull-policy")).policy;
}
