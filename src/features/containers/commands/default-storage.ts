import type { Client } from "../../../api/client/client.ts";
import type { StorageMethod } from "../state.ts";

export async function readDefaultStorage(client: Client): Promise<StorageMethod> {
  return (await client.call("GET /v1/default-storage")).storage;
}
