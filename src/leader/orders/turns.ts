/** How many units are parsed before other work has its turn. */
export const TURN_UNITS = 25;
/** The same for services with Data=, whose derived units contain long scripts. */
export const TURN_SERVICES = 3;

export async function mapInTurns<Item, Result>(
  items: readonly Item[],
  map: (item: Item) => Result,
  perTurn = TURN_UNITS,
): Promise<Result[]> {
  const results: Result[] = [];
  for (const item of items) if (results.push(map(item)) % perTurn === 0) await new Promise(setImmediate);
  return results;
}
