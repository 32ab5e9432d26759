// Finds the word that a user probably meant, for hints such as "did you mean".

import editDistance from "damerau-levenshtein";

/** The most similar word of `known`, if the difference is small enough for a typing error. */
export function mostSimilar(given: string, known: Iterable<string>): string | undefined {
  // Up to a third of the letters may be wrong, but at most three, and never all.
  let least = Math.min(3, Math.ceil(given.length / 3), Math.max(0, given.length - 1)) + 1;
  let found: string | undefined;
  for (const word of known) {
    if (Math.abs(word.length - given.length) >= least) continue;

    const distance = editDistance(given, word).steps;
    if (distance >= least) continue;

    least = distance;
    found = word;
  }

  return found;
}

/** Whether two words differ at most in one letter, or in the order of two. This is close enough for a refusal. */
export const isTypoOf = (given: string, word: string): boolean =>
  Math.abs(word.length - given.length) <= 1 && editDistance(given, word).steps <= 1;

/** Stricter than `mostSimilar`, for words whose neighbours may do the opposite, as `install` and `uninstall` do. */
export const isMisspelt = (given: string, word: string): boolean =>
  isTypoOf(given, word) ||
  (given.length >= 8 && given.slice(0, 3) === word.slice(0, 3) && editDistance(given, word).steps === 2);
