// Units that a command has not named may stop when others leave a machine. The leader records these stops as events,
// and the command passes them on.

import type { Client } from "../../api/client/client.ts";
import { describeError, hasCode } from "../../util/error.ts";
import { tell } from "../output/terminal.ts";

/** Runs `work`, and then names the units that were stopped meanwhile, even if it has failed. */
export async function tellingOtherStops<Result>(
  client: Client,
  work: () => Promise<Result>,
): Promise<Result> {
  const list = async () =>
    (await client.call("GET /v1/events")).events.filter(({ kind }) => kind === "also-stopped");

  const earlier = new Set((await list()).map(({ index }) => index));

  try {
    return await work();
  } finally {
    const events = await list().catch((error: unknown) => {
      if (!hasCode(error, "interrupted")) {
        tell(`Warning: other units may have stopped: ${describeError(error)}`);
      }

      return [];
    });

    for (const { index, text, message } of events) if (!earlier.has(index)) tell(`Note: ${text ?? message}`);
  }
}
