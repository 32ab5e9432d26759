/** Something that may be done, and how often it comes among others. */
export type Weighed = readonly [weight: number, run: () => unknown];

/**
 * Chooses at random, but each run leaves some out and prefers others: what comes rarely together when everything
 * happens is met when little else does.
 */
export function chooseAmong(all: readonly Weighed[], random: () => number): () => Weighed[1] {
  const drawn = all.map(([weight, run]) => {
    const chance = random();
    return { run, weight: chance < 0.35 ? 0 : chance < 0.8 ? weight : 5 * weight };
  });

  const sum = drawn.reduce((before, { weight }) => before + weight, 0);
  return () => {
    let left = random() * sum;
    return drawn.find(({ weight }) => (left -= weight) < 0)?.run ?? (() => {});
  };
}
