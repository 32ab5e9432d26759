// fleetctl's stop, unload and destroy succeeded for a unit that does not exist, and deployment scripts rely on that when they run
// for the first time. The client does the same, but only when it is called under that name.

import { basename } from "node:path";
import type { Client } from "../../../api/client/client.ts";
import { tell } from "../../../cli/output/terminal.ts";
import { selectUnits } from "../../../cli/units/selection.ts";
import { hasCode } from "../../../util/error.ts";

export function isCalledFleetctl(): boolean {
  const script = basename(process.argv[1] ?? "");

  // An installation with its own Node starts the bundle from a shell script, which passes its name on.
  const name = script === "flotillactl.js" ? basename(process.env["FLOTILLA_CALLED_AS"] ?? "") : script;
  return name === "fleetctl";
}

/** Returns the names and patterns that select a unit. If there are none, prints fleetctl's message and returns undefined. */
export async function withoutUnknownUnits(
  client: Client,
  given: readonly string[],
): Promise<string[] | undefined> {
  const known: string[] = [];
  for (const argument of given) {
    try {
      await selectUnits(client, [argument]);
      known.push(argument);
    } catch (error) {
      if (!hasCode(error, "unit-not-found")) {
        throw error;
      }
    }
  }

  if (known.length === 0) {
    tell(given.length === 0 ? "No units given" : "Units not found in registry");
    return undefined;
  }

  return known;
}
