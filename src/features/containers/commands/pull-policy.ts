import type { Client } from "../../../api/client/client.ts";
import { supports } from "../../../core/format.ts";
import type { PullPolicy } from "../state.ts";

/** Undefined until every member has been upgraded. */
export async function readPullPolicy(client: Client): Promise<PullPolicy | undefined> {
  const format = (await client.call("GET /v1/version")).formats?.inForce ?? 0;
  return supports({ format }, "pull-policy") ? (await client.call("GET /v1/pull-policy")).policy : undefined;
}
