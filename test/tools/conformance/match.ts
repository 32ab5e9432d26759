// What was printed against what a scenario expects. In an expected line <word> stands for any text, <hash> for a
// hash of any length, <n> for a number; a line that is only <lines> stands for any number of lines on that stream.

const placeholders: Readonly<Record<string, string>> = {
  hash: "[0-9a-f]{7,40}",
  id: "[0-9a-f]{32}",
  n: "\\d+",
  s: "\\d+(?:\\.\\d+)?",
  text: ".*",
};

const escaped = (text: string): string => text.replace(/[.*+?^${}()|[\]\\]/g, "\\$&");

function lineMatches(expected: string, actual: string): boolean {
  if (expected === actual) return true;

  const parts = expected.split(/<(\w+)>/);
  if (parts.length === 1) return false;

  const pattern = parts.map((part, index) =>
    index % 2 === 0 ? escaped(part) : (placeholders[part] ?? escaped(`<${part}>`)),
  );
  return new RegExp(`^${pattern.join("")}$`).test(actual);
}

const isAnyLines = (line: string): boolean => /^std(out|err)\| <lines>$/.test(line);

/** Whether the lines are the expected ones. */
export function matches(expected: readonly string[], actual: readonly string[]): boolean {
  const [first, ...rest] = expected;
  if (first === undefined) return actual.length === 0;

  if (isAnyLines(first)) {
    const stream = first.slice(0, "stdout|".length);
    for (let taken = 0; ; taken++) {
      if (matches(rest, actual.slice(taken))) return true;
      if (actual[taken]?.startsWith(stream) !== true) return false;
    }
  }

  return actual[0] !== undefined && lineMatches(first, actual[0]) && matches(rest, actual.slice(1));
}

const isReport = (line: string) => /^stdout\| (Unit|Destroyed|Triggered) /.test(line);

/** The order in which several units are reported is that in which they got there. */
export function reportsSorted(lines: readonly string[]): string[] {
  return [...lines.filter(isReport).sort(), ...lines.filter((line) => !isReport(line))];
}

/** Where a unit came to be is no matter of words either: fleet took one of the machines that could have it. */
export function placeless(lines: readonly string[]): string[] {
  const blurred = lines.map((line) =>
    line
      .replace(/f1ee[123]0{3}\.\.\./g, "f1ee<>...")
      .replace(/f1ee[123]0{27}[123]/g, "f1ee<>")
      .replace(/172\.21\.8\.1[123]/g, "172.21.8.1<>"),
  );

  return reportsSorted(blurred);
}
