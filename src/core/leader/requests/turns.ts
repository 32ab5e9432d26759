/** How many units are parsed before other work has its turn. */
export const TURN_UNITS = 25;
/** Fewer units fill a turn if they are long. */
const TURN_CHARACTERS = 64 * 1024;

const lengthOf = (item: unknown): number =>
  item instanceof Object && "text" in item && typeof item.text === "string" ? item.text.length : 0;

export async function mapInTurns<Item, Result>(
  items: readonly Item[],
  map: (item: Item) => Result,
  perTurn = TURN_UNITS,
): Promise<Result[]> {
  const results: Result[] = [];
  let characters = 0;
  for (const item of items) {
    characters += lengthOf(item);
    if (results.push(map(item)) % perTurn !== 0 && characters < TURN_CHARACTERS) continue;
    characters = 0;
    await new Promise(setImmediate);
  }
  return results;
}
