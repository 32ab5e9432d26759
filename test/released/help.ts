/**
 * What the help of one command promises to programs, a line for each promise. Whoever relies on it needs each of
 * them; descriptions may be reworded.
 */
export function promisesOf(help: string): string[] {
  const [, command = "", operands = ""] =
    /^Usage: ([a-z- ]+?)(?: \[options\])?(?: \[command\])?((?: [<[].*)?)$/m.exec(help) ?? [];

  return [
    command,
    ...countsOf(operands).map((count) => `${command} with ${count} arguments`),
    ...entriesOf(help).flatMap(promised(command)),
  ];
}

/** `<unit> [machine]`: 1 and 2. What takes any number takes 3. */
function countsOf(operands: string): number[] {
  const all = operands.split(" ").filter((operand) => operand !== "");
  const least = all.filter((operand) => operand.startsWith("<")).length;
  const most = operands.includes("...") ? 3 : all.length;
  return Array.from({ length: most - least + 1 }, (_, more) => least + more);
}

interface Entry {
  /** `-n, --lines <n>`, or the name of an argument. */
  readonly term: string;
  readonly description: string;
}

/** Arguments and options: two spaces, the term, and a description that may go on below. */
function entriesOf(help: string): Entry[] {
  const sections = [...help.matchAll(/^(?:Arguments|Options):\n((?: {2}.*\n?)+)/gm)].map(
    ([, lines = ""]) => lines,
  );

  return sections.flatMap((lines) =>
    lines
      .replaceAll(/\n {4,}(?=\S)/g, " ")
      .split("\n")
      .map((line) => /^ {2}(\S.*?)(?: {2,}(.*))?$/.exec(line))
      .flatMap((found) => (found ? [{ term: found[1] ?? "", description: found[2] ?? "" }] : [])),
  );
}

const promised =
  (command: string) =>
  ({ term, description }: Entry): string[] => {
    const [, names = "", value = ""] = /^(.*?)(?: ([<[].*))?$/.exec(term) ?? [];
    const forms = value === "" ? [""] : value.startsWith("[") ? ["", " VALUE"] : [" VALUE"];
    const flags = names.startsWith("-") ? names.split(", ") : [];
    const [, standard] = /\(default: ("[^"]*"|\d+)\)/.exec(description) ?? [];
    const [, words = ""] = /(?:choices: |columns, of: )([^ ()]+(?: [^ ()]+)*)/.exec(description) ?? [];

    return [
      ...flags.flatMap((flag) => forms.map((form) => `${command} ${flag}${form}`)),
      ...(standard === undefined ? [] : [`${command} ${names} is ${standard} by default`]),
      ...words
        .split(/, ?/)
        .filter(Boolean)
        .map((word) => `${command} ${names} ${word}`),
    ];
  };
