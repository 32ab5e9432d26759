import { Refusal } from "./api.ts";
import { Call, type Place } from "./call.ts";
import { commands } from "./commands.ts";
import { cat, listMachines, listUnitFiles, listUnits } from "./listings.ts";
import { Hang } from "./wait.ts";

// The client of fleet 1.0 as the cluster sees it: the same requests, in the same order, with the same patience. What it prints is
// close to fleetctl's, so that scenarios read alike.

const verbs = {
  ...commands,
  cat,
  "list-units": listUnits,
  "list-unit-files": listUnitFiles,
  "list-machines": listMachines,
};

export interface Outcome {
  readonly stdout: readonly string[];
  readonly stderr: readonly string[];
  readonly status: number;
}

/** The status of a command that would never come back, as timeout(1) gives it. */
const HANGS = 124;

/** Plays `fleetctl ARGS...`; flags stand before the first word that is none. */
export async function play(place: Place, [verb = "", ...rest]: readonly string[]): Promise<Outcome> {
  const first = rest.findIndex((arg) => !arg.startsWith("--"));
  const args = first === -1 ? [] : rest.slice(first);

  const flags = new Map(
    (first === -1 ? rest : rest.slice(0, first)).map((flag) => {
      const [name = "", value = ""] = flag.slice(2).split("=");
      return [name, value] as const;
    }),
  );

  const run = Object.entries(verbs).find(([name]) => name === verb)?.[1];
  if (!run) throw new Error(`fleetctl ${verb} is not played`);

  const call = new Call(place, verb, flags);
  const ended = (status: number): Outcome => ({ stdout: call.stdout, stderr: call.stderr, status });
  try {
    return ended(await run(call, args));
  } catch (error) {
    if (error instanceof Hang) call.err(`HANGS: ${error.message}`);
    else if (error instanceof Refusal) call.err(`Error: ${error.message}`);
    else throw error;

    return ended(error instanceof Hang ? HANGS : 1);
  }
}
