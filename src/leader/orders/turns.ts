/** How many units are parsed before other work has its turn. */
export const TURN_UNITS = 25;

export async function mapInTurns<Item, Result>(
  items: readonly Item[],
  map: (item: Item) => Result,
): Promise<Result[]> {
  const results: Result[] = [];
  for (const item of items) if (results.push(map(item)) % TURN_UNITS === 0) await new Promise(setImmediate);
  return results;
}
