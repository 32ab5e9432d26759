// Serves a user's request to move a unit.
//
// Preparing a move can take hours, so it outlasts the attempts of its request, which share an idempotency key. The move is
// committed only during an attempt. A client that has failed, died or been cut off therefore stops nothing later.

import { hooksOf } from "../../feature.ts";
import { requestCancelled } from "../clients.ts";
import { untilObserved } from "../first-observation.ts";
import type { Leader } from "../leader.ts";
import { type Moved, moveGroup } from "../planned-moves.ts";
import { resultOf } from "../propose.ts";
import { unlessAborted } from "../watchers.ts";

/** How long a preparation continues without an attempt, in milliseconds. A client may have to find another member. */
const UNATTENDED_MS_MAX = 10_000;

export interface MoveRequest {
  readonly unit: string;
  /** Undefined: the scheduler chooses. */
  readonly to: string | undefined;
  readonly acceptsDataLoss: boolean;
}

interface Attempt {
  /** Aborted when the client disconnects. */
  readonly signal?: AbortSignal;
  /** How long to wait for the preparation, in milliseconds; undefined: until it ends. */
  readonly waitMs?: number | undefined;
}

interface PendingMove {
  readonly unit: string;
  isDisconnected(): boolean;
  /** Undefined: the attempt has ended before the preparation. */
  attend(attempt: Attempt): Promise<Moved | undefined>;
  /** Resolves if it is too late to cancel. */
  cancel(): Promise<Moved>;
}

export function createMoveRequests(leader: Leader) {
  const { state, catalog } = leader.view;
  const pending = new Map<string, PendingMove>();

  const committed = (key: string): Moved | undefined => {
    const answer = state.answers.get(key);
    return answer && (resultOf(answer) as Moved);
  };

  const begin = (request: MoveRequest, key: string): PendingMove => {
    // A user who repeats an interrupted command need not wait for its preparation to expire.
    const obsolete = [...pending.values()].filter(
      (other) => other.isDisconnected() && catalog.group(other.unit).includes(request.unit),
    );

    const move = beginMove(leader, request, key, obsolete, () => {
      if (pending.get(key) === move) pending.delete(key);
    });
    pending.set(key, move);

    return move;
  };

  const attemptMove = async (request: MoveRequest, key: string, attempt: Attempt) =>
    committed(key) ?? (pending.get(key) ?? begin(request, key)).attend(attempt);

  return {
    /** Begins a move, or waits for the one with this key. Undefined: it is still being prepared. */
    attemptMove,
    /** Moves the whole group of `unit`, and waits until that is committed. */
    move: (unit: string, to: string | undefined, key: string, acceptsDataLoss = false) =>
      attemptMove({ unit, to, acceptsDataLoss }, key, {}) as Promise<Moved>,
    /** Rejects with "request-cancelled", unless the move is committed already. */
    cancelMove: async (key: string): Promise<Moved> =>
      committed(key) ?? pending.get(key)?.cancel() ?? Promise.reject(requestCancelled()),
  };
}

function beginMove(
  leader: Leader,
  request: MoveRequest,
  key: string,
  obsolete: readonly PendingMove[],
  forget: () => void,
): PendingMove {
  const { clock, plannedMoves, inTurn, propose } = leader;
  const cancellation = new AbortController();
  const { signal } = cancellation;
  let latest: Attempt | undefined;
  let isAttended = false;
  let isProposed = false;
  let onAttempt = (): void => {};
  let cancelExpiry = (): void => {};

  const untilAttended = async (): Promise<void> => {
    while (!isAttended) await unlessAborted(signal, new Promise<void>((resolve) => (onAttempt = resolve)));
  };

  const run = async (): Promise<Moved> => {
    await Promise.allSettled(obsolete.map((other) => other.cancel()));
    await untilObserved(leader);

    // A storage that has gone missing should be noticed before anything stops.
    for (const { refresh } of hooksOf("requests")) if (refresh) await refresh(leader, request.unit);
    const order = { ...request, reason: "requested by an operator", isNamed: true, signal };
    return moveGroup(plannedMoves, order, async (command) => {
      // Waiting only within the turn would delay other requests.
      await untilAttended();
      return inTurn(async () => {
        await untilAttended();
        signal.throwIfAborted();
        isProposed = true;

        return resultOf(await propose({ ...command, isManual: true }, key));
      });
    });
  };

  const moved = run();

  const end = (): void => {
    cancelExpiry();
    cancellation.abort(requestCancelled());
    forget();
  };

  return {
    unit: request.unit,
    isDisconnected: () => latest?.signal?.aborted === true,
    attend: (attempt) =>
      new Promise((resolve, reject) => {
        let isOver = false;

        const leave = (): void => {
          if (isOver || isProposed) return;

          isOver = true;
          resolve(undefined);
          if (latest !== attempt) return;

          isAttended = false;
          cancelExpiry = clock.after(UNATTENDED_MS_MAX, end);
        };

        [latest, isAttended] = [attempt, true];
        cancelExpiry();
        onAttempt();
        if (attempt.signal?.aborted) leave();
        attempt.signal?.addEventListener("abort", leave);
        if (attempt.waitMs !== undefined) clock.after(attempt.waitMs, leave);

        // A refusal between two attempts is kept for the next one.
        moved.finally(() => isOver || end()).then(resolve, reject);
      }),
    cancel: () => {
      cancellation.abort(requestCancelled());
      return moved.finally(end);
    },
  };
}
