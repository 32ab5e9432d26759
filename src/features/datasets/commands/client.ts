import type { BodyOf, Client } from "../../../api/client/client.ts";

// The requests that wait for machines, and so need longer time limits.

/** Machines may need this long to measure or delete large directories. */
const directoriesMs = 600_000;

export const requestBackup = (client: Client, body: BodyOf<"POST /v1/backups">) =>
  client.call("POST /v1/backups", { body, heldMs: 1000 * (body.limitS ?? 600) });

export const requestRestoreInto = (client: Client, body: BodyOf<"POST /v1/backups/into">) =>
  client.call("POST /v1/backups/into", { body, heldMs: 1000 * (body.limitS ?? 600) });

export const requestDatasets = (client: Client, name?: string) =>
  client.call("GET /v1/datasets", { query: { name }, heldMs: directoriesMs });

export const requestDataUpgrade = (
  client: Client,
  name: string,
  body: BodyOf<"POST /v1/datasets/:name/upgrade">,
) => client.call("POST /v1/datasets/:name/upgrade", { path: { name }, body, heldMs: directoriesMs });

export const requestDataDeletion = (
  client: Client,
  name: string,
  body: BodyOf<"POST /v1/datasets/:name/delete-directory">,
) => client.call("POST /v1/datasets/:name/delete-directory", { path: { name }, body, heldMs: directoriesMs });
