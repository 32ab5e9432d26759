import type { Command, CommandOf } from "../../cluster/command.ts";
import { hooksOf } from "../../feature.ts";
import type { Leader } from "../leader.ts";
import type { PlannedMoves } from "../moves/planned-moves.ts";
import { resultOf } from "./answer.ts";

/** A move that was agreed on. */
export interface Moved {
  readonly to: string;
  /** The units that move; empty: the whole group is there already. */
  readonly units: readonly string[];
}

/** Moves the group of `unit`: prepares the target, has `agree` propose the move, then follows it. */
export async function moveGroup(
  plannedMoves: PlannedMoves,
  {
    unit,
    to,
    reason,
    isJudged = true,
    acceptsDataLoss = false,
  }: {
    readonly unit: string;
    readonly to: string | undefined;
    readonly reason: string;
    /** Whether the group goes back if it does not become active there. False for a failover. */
    readonly isJudged?: boolean;
    readonly acceptsDataLoss?: boolean;
  },
  agree: (command: CommandOf<"move">) => Promise<unknown>,
): Promise<Moved> {
  const move = plannedMoves.plan(unit, to);
  if (move.from.length === 0) return { to: move.to, units: [] };
  const allowed = acceptsDataLoss ? "any" : isJudged ? "none" : "failover";
  try {
    const prepared = await plannedMoves.prepare(move, allowed);
    const moved = await agree({ kind: "move", to: move.to, from: move.from, reason, ...prepared.consent });
    if (isJudged) plannedMoves.follow(prepared);
    else plannedMoves.leave(prepared);
    return moved as Moved;
  } catch (error) {
    plannedMoves.abandon(move);
    throw error;
  }
}

/**
 * The request to move a group. Preparing takes long, so a client may ask again with the same key. That does not begin another move.
 */
export function createMoveRequest(
  leader: Leader,
  agree: (command: Command, key: string) => Promise<unknown>,
): (unit: string, to: string | undefined, key: string, acceptsDataLoss?: boolean) => Promise<Moved> {
  const { view, plannedMoves } = leader;
  const underWay = new Map<string, Promise<Moved>>();
  const run = async (
    unit: string,
    to: string | undefined,
    key: string,
    acceptsDataLoss: boolean,
  ): Promise<Moved> => {
    const earlier = view.state.answers.get(key);
    if (earlier) return resultOf(earlier) as Moved;
    // A storage that has gone missing should be noticed before anything stops.
    for (const { refresh } of hooksOf("requests")) if (refresh) await refresh(leader, unit);
    return moveGroup(
      plannedMoves,
      { unit, to, reason: "requested by an operator", acceptsDataLoss },
      (command) => agree(command, key),
    );
  };
  return (unit, to, key, acceptsDataLoss = false) => {
    const moved =
      underWay.get(key) ?? run(unit, to, key, acceptsDataLoss).finally(() => underWay.delete(key));
    underWay.set(key, moved);
    return moved;
  };
}
