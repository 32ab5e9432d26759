import type { LeaderContext } from "../../../core/leader/context.ts";

/** How many machines are asked in each round of those that may be unable to answer. */
const OTHERS_MAX = 4;

/** The ready machines to ask, in order: those in `first`, then some others. Each round begins with those where the last one ended. */
export function machinesToAsk(
  { view, controllers }: LeaderContext,
  first: readonly string[],
  round: number,
): readonly string[] {
  const isReady = (id: string) => controllers.get(id)?.link !== undefined;
  const others = [...view.state.machines.keys()].filter((id) => isReady(id) && !first.includes(id));
  const from = others.length === 0 ? 0 : (round * OTHERS_MAX) % others.length;
  return [
    ...first.filter(isReady),
    ...[...others.slice(from), ...others.slice(0, from)].slice(0, OTHERS_MAX),
  ];
}
