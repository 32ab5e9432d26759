// Finds the word that a user probably meant, for hints such as "did you mean".

/** The most similar word of `known`, if the difference is small enough for a typing error. */
export function mostSimilar(given: string, known: Iterable<string>): string | undefined {
  // Up to a third of the letters may be wrong, but at most three, and never all.
  let least = Math.min(3, Math.ceil(given.length / 3), Math.max(0, given.length - 1)) + 1;
  let found: string | undefined;
  for (const word of known) {
    if (Math.abs(word.length - given.length) >= least) continue;

    const distance = editDistance(given, word);
    if (distance >= least) continue;

    least = distance;
    found = word;
  }

  return found;
}

/** The number of letters to insert, delete, change or swap with the next one (Damerau-Levenshtein distance). */
export function editDistance(a: string, b: string): number {
  let beforeLast: number[] = [];
  let last = Array.from({ length: b.length + 1 }, (_, j) => j);
  for (let i = 1; i <= a.length; i++) {
    const row = [i];
    for (let j = 1; j <= b.length; j++) {
      const isSame = a[i - 1] === b[j - 1];
      const choices = [(row[j - 1] ?? 0) + 1, (last[j] ?? 0) + 1, (last[j - 1] ?? 0) + (isSame ? 0 : 1)];
      const isSwap = i > 1 && j > 1 && a[i - 1] === b[j - 2] && a[i - 2] === b[j - 1];
      if (isSwap) choices.push((beforeLast[j - 2] ?? 0) + 1);
      row.push(Math.min(...choices));
    }

    beforeLast = last;
    last = row;
  }

  return last[b.length] ?? 0;
}
