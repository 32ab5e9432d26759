import type { Client } from "../../../api/client/client.ts";
import { supports } from "../../../core/format.ts";
import type { StorageMethod } from "../state.ts";

/** Undefined until every member has been upgraded. */
export async function readDefaultStorage(client: Client): Promise<StorageMethod | undefined> {
  const format = (await client.call("GET /v1/version")).formats?.inForce ?? 0;
  return supports({ format }, "default-storage")
    ? (await client.call("GET /v1/default-storage")).storage
    : undefined;
}
