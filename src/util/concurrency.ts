/** Lets at most `max` callers proceed in one turn of the event loop, in order. Timers and I/O are served in between. */
export function limitPerTurn(max: number): () => Promise<void> {
  const waiting: (() => void)[] = [];
  let passed = 0;

  // One callback admits them all, so that their writes leave in one system call.
  const nextTurn = (): void => {
    const batch = waiting.splice(0, max);
    passed = batch.length;
    if (passed > 0) setImmediate(nextTurn);
    for (const goOn of batch) goOn();
  };

  return async () => {
    if (passed === max) return new Promise((goOn) => waiting.push(goOn));
    if (passed++ === 0) setImmediate(nextTurn);
  };
}

/** Runs `work` once for all items that callers pass in one turn of the event loop. Each of them gets the whole result. */
export function combinePerTurn<Item, Result>(
  work: (items: Item[]) => Promise<Result>,
): (item: Item) => Promise<Result> {
  let items: Item[] = [];
  let result: Promise<Result> | undefined;

  const flush = (): Promise<Result> => {
    const batch = items;
    [items, result] = [[], undefined];
    return work(batch);
  };

  return (item) => {
    items.push(item);
    result ??= new Promise(setImmediate).then(flush);
    return result;
  };
}
