import { Command } from "commander";
import { addGlobalOptions } from "./arguments/global-options.ts";
import { addVerb, hiddenVerb, verbs } from "./command.ts";

/** flotillactl with all its verbs, for manual pages and completion. A normal run loads only one verb. */
export async function wholeProgram(environment: NodeJS.ProcessEnv = {}): Promise<Command> {
  const program = addGlobalOptions(new Command("flotillactl"), environment);
  for (const name of Object.keys(verbs)) if (name !== hiddenVerb) await addVerb(program, name);
  return program;
}
