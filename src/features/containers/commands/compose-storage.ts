import type { Client } from "../../../api/client/client.ts";
import { readFormat } from "../../../api/client/format.ts";
import { supports } from "../../../core/format.ts";
import type { StorageSurvey } from "../routes/storage.ts";

/** What the machines have at these paths. Undefined while a member runs an earlier release. */
export async function surveyStorage(
  client: Client,
  name: string,
  paths: readonly string[],
): Promise<StorageSurvey | undefined> {
  if (!supports(await readFormat(client), "project-storage")) return undefined;

  return client.call("POST /v1/projects/:name/storage", {
    path: { name },
    body: { paths },
    serverWaitMs: 120_000,
  });
}
