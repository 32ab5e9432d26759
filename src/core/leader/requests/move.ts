import type { Command } from "../../cluster/command.ts";
import { hooksOf } from "../../feature.ts";
import type { Leader } from "../leader.ts";
import { type Moved, moveGroup } from "../moves/planned-moves.ts";
import { resultOf } from "../propose.ts";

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
