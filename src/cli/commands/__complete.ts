import type { Command } from "commander";
import type { Client } from "../../api/client/client.ts";
import type { MachineView } from "../../api/contract/machine.ts";
import { describeError } from "../../util/error.ts";
import { complete, type Kind } from "../arguments/completion-words.ts";
import { wholeProgram } from "../command.ts";
import { debug, print } from "../output/terminal.ts";
import { openSession } from "../session.ts";

/** How long completion waits for names, in seconds. */
const patienceS = 2;

/** The scripts of `flotillactl completion` call this verb. It prints the completions of the last word, one a line. */
export function define(command: Command): void {
  command.argument("[words...]").action(async (words: string[]) => {
    const whole = await wholeProgram(process.env);
    const { words: found, names } = complete(whole, words);
    for (const word of found) print(word);
    if (names === undefined) return;
    const known = await namesOf(names, whole, words).catch((error: unknown) => {
      debug(`cannot fetch names: ${describeError(error)}`);
      return [];
    });
    for (const name of known) if (name.startsWith(words.at(-1) ?? "")) print(name);
  });
}

/** Completes the name of a machine, or its address if it has no name or another machine has the same. */
const wordsFor = (machines: readonly MachineView[]): string[] =>
  machines.map(({ name, address }) =>
    name && machines.filter((other) => other.name === name).length === 1 ? name : address,
  );

async function namesOf(kind: Kind, whole: Command, words: readonly string[]): Promise<string[]> {
  if (kind === "template") {
    const { listTemplates } = await import("../../template/find.ts");
    return (await listTemplates()).map(({ name }) => name);
  }
  whole.exitOverride().parseOptions([...words.slice(0, -1)]);
  for (const limit of ["requestTimeout", "sshTimeout"]) whole.setOptionValue(limit, patienceS);
  return namesIn((await openSession(whole)).client, kind);
}

async function namesIn(client: Client, kind: Exclude<Kind, "template">): Promise<string[]> {
  switch (kind) {
    case "machine":
      return wordsFor((await client.machines()).machines);
    case "target":
      return (await Promise.all([namesIn(client, "machine"), namesIn(client, "unit")])).flat();
    case "member":
      return (await client.call("GET /v1/members")).members.map(({ id }) => id);
    case "volume":
      return (await client.call("GET /v1/volumes")).volumes
        .filter(({ driver }) => driver !== null)
        .map(({ name }) => name);
    case "unit":
      return (await client.units()).units.filter(({ isDestroyed }) => !isDestroyed).map(({ name }) => name);
  }
}
