import type { Client } from "../../../api/client/client.ts";
import type { StorageSurvey } from "../routes/storage.ts";

/** What the machines have at these paths. */
export async function surveyStorage(
  client: Client,
  name: string,
  paths: readonly string[],
): Promise<StorageSurvey> {
  return client.call("POST /v1/projects/:name/storage", {
    path: { name },
    body: { paths },
    serverWaitMs: 120_000,
  });
}
