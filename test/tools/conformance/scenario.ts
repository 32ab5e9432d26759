import { readdirSync, readFileSync } from "node:fs";

// A scenario is a text file like the transcripts of fleetctl that stand beside it:
//
//     ######## 9. errors: unknown unit
//
//     $ flotillactl stop nosuch.service
//     = better: an unknown unit is an error, and the exit status says so
//     stderr| Error: unit nosuch.service does not exist
//     rc=1
//
// A step begins with "$" and its command, and ends at an empty line. A line that begins with "#" is for the reader.
// The scenarios run in the order of their names, each on what the ones before it left.

/** How a step relates to fleet: `same` is verified against fleet's transcript; every other is a known difference. */
export const marks = ["same", "better", "differs", "new"] as const;
export type Mark = (typeof marks)[number];

export interface Step {
  /** What is run, without the "$ ". */
  readonly command: string;
  readonly mark: Mark;
  /** Why it is not the same; for the reader. */
  readonly why: string;
  /** The output may take a moment to become so: a listing after something that does not wait. */
  readonly isSoon: boolean;
  /** The command of the transcript that it stands for, where that is written in another way. */
  readonly insteadOf: string | undefined;
  /** `stdout| ...`, `stderr| ...`, `rc=N`, with placeholders. */
  readonly expected: readonly string[];
  /** The line of the file where it begins, from 1. */
  readonly line: number;
}

export interface Scenario {
  readonly file: string;
  /** Number of the transcript's section that it covers; undefined for what fleet did not have. */
  readonly section: number | undefined;
  readonly title: string;
  readonly steps: readonly Step[];
}

/** @throws Error with file and line where a scenario is not written as it should be */
export function parseScenario(file: string, text: string): Scenario {
  const lines = text.split("\n");
  const title = /^######## (.*)$/.exec(lines[0] ?? "")?.[1];
  if (title === undefined) throw new Error(`${file}:1: a scenario begins with "######## TITLE"`);

  const steps: Step[] = [];
  for (let at = 1; at < lines.length;) {
    const line = lines[at] ?? "";
    if (line === "" || line.startsWith("#")) {
      at++;
    } else if (line.startsWith("$ ")) {
      const end = lines.indexOf("", at);
      steps.push(parseStep(`${file}:${at + 1}`, lines.slice(at, end === -1 ? undefined : end), at + 1));
      at = end === -1 ? lines.length : end;
    } else {
      throw new Error(`${file}:${at + 1}: neither a step nor a comment: ${line}`);
    }
  }

  const section = /^(\d+)\. /.exec(title)?.[1];
  return { file, title, steps, section: section === undefined ? undefined : Number(section) };
}

function parseStep(at: string, lines: readonly string[], line: number): Step {
  const notes = lines.filter((each) => each.startsWith("= ")).map((each) => each.slice(2));
  const expected = lines.slice(1).filter((each) => !each.startsWith("= "));
  const strange = expected.find((each) => !/^(stdout\||stderr\||rc=\d+$)/.test(each));
  if (strange !== undefined) throw new Error(`${at}: not a line of output: ${strange}`);

  const said = notes.flatMap((note) => {
    const [, mark = "", , why = ""] = /^(\w+)(: (.*))?$/.exec(note) ?? [];
    return (marks as readonly string[]).includes(mark) ? [{ mark: mark as Mark, why }] : [];
  });

  const [first] = said;
  if (first === undefined || said.length > 1) {
    throw new Error(`${at}: say one of ${marks.map((mark) => `"= ${mark}"`).join(", ")}`);
  }

  if (first.mark !== "same" && first.why === "") throw new Error(`${at}: say why: "= ${first.mark}: ..."`);

  return {
    command: lines[0]?.slice(2) ?? "",
    ...first,
    isSoon: notes.includes("soon"),
    insteadOf: notes.find((note) => note.startsWith("instead of "))?.slice("instead of ".length),
    expected,
    line,
  };
}

/** Every scenario of a directory, in the order of their names. */
export function readScenarios(directory: string): Scenario[] {
  const files = readdirSync(directory).filter((name) => name.endsWith(".txt"));
  return files.sort().map((file) => parseScenario(file, readFileSync(`${directory}/${file}`, "utf8")));
}
