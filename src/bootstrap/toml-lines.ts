/**
 * The line number of a key in a TOML file. For a missing key it is the line of its table. The parser does not give line numbers.
 */
export function lineOfKey(text: string, path: readonly PropertyKey[]): number {
  const wanted = path.map(String);
  const counts = new Map<string, number>();
  let table: readonly string[] = [];
  let best = { line: 1, depth: 0 };

  for (const [at, content] of text.split("\n").entries()) {
    const [, list, single, key] =
      /^\s*(?:\[\[\s*([^\]]+?)\s*\]\]|\[\s*([^\]]+?)\s*\]|([\w"'.-]+)\s*=)/.exec(content) ?? [];

    if (list !== undefined) {
      const number = counts.get(list) ?? 0;
      counts.set(list, number + 1);
      table = [...partsOf(list), String(number)];
    } else if (single !== undefined) {
      table = partsOf(single);
    } else if (key === undefined) {
      continue;
    }

    const here = key === undefined ? table : [...table, ...partsOf(key)];
    const isAbove = here.every((part, depth) => part === wanted[depth]);

    // A key of the lease may be repeated.
    if (isAbove && (here.length > best.depth || here.length === wanted.length)) {
      best = { line: at + 1, depth: here.length };
    }
  }

  return best.line;
}

const partsOf = (key: string): string[] => key.split(".").map((part) => part.trim().replaceAll(/["']/g, ""));

type Value = string | number | readonly string[];

/** JSON's strings are valid in TOML. */
const formatValue = (value: Value): string =>
  typeof value === "object" ? `[${value.map(formatValue).join(", ")}]` : JSON.stringify(value);

/** The line that sets a key, if there is a value. */
export const formatSetting = (key: string, value: Value | undefined): string[] =>
  value === undefined ? [] : [`${key} = ${formatValue(value)}`];
