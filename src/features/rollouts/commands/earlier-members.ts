import type { Client } from "../../../api/client/client.ts";
import { readFormat } from "../../../api/client/format.ts";
import { supports } from "../../../core/format.ts";
import { FlotillaError } from "../../../util/error.ts";

/** Whether the members drive rollouts. Until all of them are upgraded, they do not. */
export const canRoll = async (client: Client): Promise<boolean> =>
  supports(await readFormat(client), "rollouts");

/** @throws FlotillaError `format-too-low` */
export async function expectRollouts(client: Client): Promise<void> {
  if (await canRoll(client)) return;

  throw new FlotillaError("format-too-low", "rollouts require Flotilla 0.5.0 or later on every member", {
    hint: "upgrade the cluster with flotillactl bootstrap",
  });
}
