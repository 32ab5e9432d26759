// Extracts the commands of a Markdown page. docs/internals/contributing.md describes the notation.

export interface Step {
  /** `page:line`, for messages. */
  readonly at: string;
  readonly action: "run" | "power-off" | "power-on";
  /** A shell script, or the unit whose machine loses power. */
  readonly text: string;
  /** A machine or "every machine". The default is the operator's workstation. */
  readonly on?: string;
  /** Why the rig cannot run this step. */
  readonly skip?: string;
  readonly status?: string;
  /** A pattern that the output must match at once (`expect`), or after retries (`until`). */
  readonly expect?: string;
  readonly until?: string;
}

const MODIFIERS = ["on", "skip", "status", "expect", "until"];

/** The script of a fenced block, or undefined if the block is only an illustration. */
function scriptOf(language: string, body: string): string | undefined {
  if (language === "sh") return body;
  if (language === "console") {
    return [...body.matchAll(/^\$ ((?:.*\\\n)*.*)$/gm)].map(([, command]) => command).join("\n");
  }

  const [, append, file] = /^# (Append to )?(\S+)\n/.exec(body) ?? [];
  if (file === undefined) return undefined;
  return `mkdir -p "$(dirname '${file}')"\ncat ${append ? ">>" : ">"}'${file}' <<'END'\n${body}END`;
}

export function stepsOf(page: string, markdown: string): Step[] {
  const steps: Step[] = [];
  let modifiers: Record<string, string> = {};
  const parts = /^ *<!-- test: (\S+) ?(.*?) -->$|^( *)```(\w*)\n([\s\S]*?)^ *```$/gm;

  for (const match of markdown.matchAll(parts)) {
    const [, word, argument = "", indent = "", language = "", body = ""] = match;
    const at = `${page}:${markdown.slice(0, match.index).split("\n").length}`;
    if (word !== undefined && MODIFIERS.includes(word)) {
      if (argument === "") throw new Error(`${at}: "${word}" needs an argument`);
      modifiers[word] = argument;
      continue;
    }

    if (word === "run" || word === "power-off" || word === "power-on") {
      steps.push({ at, action: word, text: argument, ...modifiers });
    } else if (word !== undefined) {
      throw new Error(`${at}: unknown directive "${word}"`);
    } else if (language === "") {
      throw new Error(`${at}: the block names no language`);
    } else {
      const text = scriptOf(language, body.replaceAll(new RegExp(`^${indent}`, "gm"), ""));
      if (text !== undefined) steps.push({ at, action: "run", text, ...modifiers });
    }

    modifiers = {};
  }

  return steps;
}
