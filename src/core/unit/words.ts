/** What a backslash means. `keep`: an ordinary character, as in lists of unit names. `drop`: it quotes the next one. */
export type Backslash = "keep" | "drop";

/**
 * Splits a value into words as systemd's extract_first_word() does: white space separates, and single and double quotes hold
 * words together. Undefined if a quote is not closed; systemd then ignores the line.
 */
export function splitWords(value: string, backslash: Backslash): string[] | undefined {
  // Most values need no unquoting, and a leader cannot answer its peers while it parses a long unit.
  if (!/["'\\]/.test(value)) return value.match(/[^ \t\r\n]+/g) ?? [];
  const words: string[] = [];
  let word: string | undefined;
  let quote: string | undefined;
  for (let i = 0; i < value.length; i++) {
    const character = value.charAt(i);
    if (character === "\\" && backslash === "drop") {
      if (++i === value.length) return undefined;
      word = (word ?? "") + value.charAt(i);
    } else if (character === quote) {
      quote = undefined;
    } else if (quote === undefined && (character === '"' || character === "'")) {
      quote = character;
      word ??= "";
    } else if (quote === undefined && " \t\r\n".includes(character)) {
      if (word !== undefined) words.push(word);
      word = undefined;
    } else word = (word ?? "") + character;
  }
  if (word !== undefined) words.push(word);
  return quote === undefined ? words : undefined;
}
