import type { InPieces } from "../../core/schedule/draft.ts";
import { FlotillaError } from "../../util/error.ts";

/** Time slice for planning before others have their turn, in milliseconds. Lease renewals are among them. */
const TURN_MS = 5;

const nextTurn = () => new Promise(setImmediate);

/** Ends with the plan that was requested last. */
let last: Promise<unknown> = Promise.resolve();

/** Makes one plan at a time: with several at once, each would take its time slice in every turn of the event loop. */
export function afterOthers<T>(work: () => Promise<T>): Promise<T> {
  const mine = last.then(nextTurn).then(work);
  last = mine.catch(() => {});
  return mine;
}

/** Does all of the work in time slices. Stops when the client has gone. */
export async function inTurns<T>(work: InPieces<T>, signal?: AbortSignal): Promise<T> {
  for (;;) {
    if (signal?.aborted)
      throw new FlotillaError("interrupted", "the client disconnected before the plan was complete");
    const endsMs = performance.now() + TURN_MS;
    let piece = work.next();
    while (!piece.done && performance.now() < endsMs) piece = work.next();
    if (piece.done) return piece.value;
    await nextTurn();
  }
}
