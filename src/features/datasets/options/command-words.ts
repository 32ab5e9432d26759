import { expandSpecifiers } from "../../../core/unit/name.ts";
import { listOf, type ParseContext } from "../../../core/unit/parse-context.ts";
import { splitWords } from "../../../core/unit/values.ts";
import { artifactDirectory } from "../../artifacts/options/artifact.ts";
import { containerOf } from "./container.ts";

/** A command of a service, with its specifiers and variables expanded as far as the unit file allows. */
export interface Command {
  readonly words: readonly string[];
  readonly line: number;
}

/** The commands of an option such as ExecStart=, including those of an inline shell script. */
export function readCommands(ctx: ParseContext, key: string): Command[] {
  const assignments = listOf(ctx, "Service", key);
  if (assignments.length === 0) return [];
  const variables = readVariables(ctx);
  const expand = (word: string): string[] => {
    const text = expandKnown(ctx, word).replace(
      /\$\$?(?:\{(\w+)\}|(\w+))/g,
      (whole, braced, bare) => variables.get(braced ?? bare) ?? whole,
    );
    return /^\$\w+$/.test(word) ? (splitWords(text, "drop") ?? []) : [text];
  };
  return assignments.flatMap(({ value, line }) =>
    splitAtSemicolons(splitWords(unescapeHex(value.replace(/^[-@:+!|]*/, "")), "drop") ?? [])
      .flatMap((words) => [words, ...(containerOf(words) ? [] : scriptIn(words))])
      .map((words) => ({ words: words.flatMap(expand), line })),
  );
}

/** The words of a list option in `[Service]`. */
export const readWords = (ctx: ParseContext, key: string): { text: string; line: number }[] =>
  listOf(ctx, "Service", key).flatMap(({ value, line }) =>
    (splitWords(value, "drop") ?? []).map((word) => ({ text: expandKnown(ctx, word), line })),
  );

/** A specifier that only the machine can expand stays, so that the rest of a path is still known. */
const expandKnown = ({ name }: ParseContext, text: string): string =>
  text.replace(/%./gu, (specifier) => expandSpecifiers(specifier, name) ?? specifier);

/** Quadlet writes a space within a word as `\x20`. */
const unescapeHex = (text: string): string =>
  text.replace(/\\(?:x([\da-f]{2})|.)/gi, (whole, hex) =>
    hex === undefined ? whole : `\\${String.fromCharCode(Number.parseInt(hex, 16))}`,
  );

function splitAtSemicolons(words: readonly string[]): string[][] {
  const commands: string[][] = [[]];
  for (const word of words)
    if (word === ";") commands.push([]);
    else commands.at(-1)?.push(word);
  return commands;
}

/** The commands after `sh -c`. A command substitution becomes one unknown word. */
function scriptIn(words: readonly string[]): string[][] {
  const script = words.find((_, at) => /^-[a-z]*c$/.test(words[at - 1] ?? "")) ?? "";
  const simplified = script.replace(/\$\([^()]*\)|`[^`]*`/g, "$$(...)");
  const commands = simplified.match(/(?:'[^']*'|"[^"]*"|[^;&|\n])+/g) ?? [];
  return commands.map((command) => splitWords(command, "drop") ?? []);
}

const directoryOptions = { State: "/var/lib", Cache: "/var/cache", Logs: "/var/log", Runtime: "/run" };

function readVariables(ctx: ParseContext): ReadonlyMap<string, string> {
  const variables = new Map([
    ["ARTIFACT", artifactDirectory],
    ["CREDENTIALS_DIRECTORY", "/run/credentials"],
  ]);
  for (const [kind, parent] of Object.entries(directoryOptions)) {
    const [first] = readWords(ctx, `${kind}Directory`);
    if (first) variables.set(`${kind.toUpperCase()}_DIRECTORY`, `${parent}/${first.text.split(":")[0]}`);
  }
  for (const { text } of readWords(ctx, "Environment")) {
    const [, name, value = ""] = /^(\w+)=(.*)$/s.exec(text) ?? [];
    if (name !== undefined) variables.set(name, value);
  }
  return variables;
}
