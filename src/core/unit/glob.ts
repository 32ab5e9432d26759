// Options such as Conflicts= take patterns of unit names. Unit files that were written for fleet must keep their
// meaning, so this file matches patterns exactly as fleet did.

type Token = "star" | ((character: string) => boolean);

/**
 * Whether `name` matches the shell pattern, exactly as Go's path.Match, which fleet used: `*` and `?` do not match `/`, classes
 * are `[a-z]` and `[^a-z]`, and a backslash quotes. An invalid pattern matches nothing.
 */
export function matchGlob(pattern: string, name: string): boolean {
  const tokens = parsePattern(pattern);
  if (tokens === undefined) return false;

  const characters = [...name];
  let token = 0;
  let position = 0;

  // Only the last star has to be tried again with more characters. This avoids exponential time for `*a*a*a*b`.
  let star = -1;
  let starEnd = 0;
  while (position < characters.length) {
    const test = tokens[token];
    if (test === "star") {
      star = token++;
      starEnd = position;
    } else if (test?.(characters[position] ?? "")) {
      token++;
      position++;
    } else if (star >= 0 && characters[starEnd] !== "/") {
      position = ++starEnd;
      token = star + 1;
    } else {
      return false;
    }
  }

  return tokens.slice(token).every((rest) => rest === "star");
}

/** Whether the pattern is invalid, and so matches nothing. */
export const isMalformedGlob = (pattern: string): boolean => parsePattern(pattern) === undefined;

function parsePattern(text: string): Token[] | undefined {
  // Reversed, because removing the first element of a long array takes linear time.
  const pattern = [...text].reverse();
  const tokens: Token[] = [];
  while (pattern.length > 0) {
    const next = pattern.pop();
    if (next === "*") {
      tokens.push("star");
    } else if (next === "?") {
      tokens.push((character) => character !== "/");
    } else if (next === "[") {
      const inside = parseClass(pattern);
      if (inside === undefined) return undefined;
      tokens.push(inside);
    } else {
      const literal = next === "\\" ? pattern.pop() : next;
      if (literal === undefined) return undefined;
      tokens.push((character) => character === literal);
    }
  }

  return tokens;
}

function parseClass(pattern: string[]): Token | undefined {
  const isNegated = pattern.at(-1) === "^";
  if (isNegated) pattern.pop();

  const ranges: (readonly [number, number])[] = [];
  while (pattern.at(-1) !== "]" || ranges.length === 0) {
    const low = parseBound(pattern);
    if (low === undefined) return undefined;

    let high: number | undefined = low;
    if (pattern.at(-1) === "-") {
      pattern.pop();
      high = parseBound(pattern);
    }

    if (high === undefined) return undefined;
    ranges.push([low, high]);
  }

  pattern.pop();
  return (character) => {
    const point = character.codePointAt(0) ?? 0;
    return ranges.some(([low, high]) => low <= point && point <= high) !== isNegated;
  };
}

function parseBound(pattern: string[]): number | undefined {
  let next = pattern.pop();
  if (next === "-" || next === "]") return undefined;

  if (next === "\\") next = pattern.pop();
  return next?.codePointAt(0);
}
