import type { LeaderOptions } from "../../../../src/core/leader/context.ts";
import type { ReachReport, ReachResult } from "../../../../src/core/machine/probes/ssh-port.ts";
import type { SimulatedMachine } from "../machine/machine.ts";
import type { World } from "./world.ts";

/** The member `asker` asks another, or itself, which machines it reaches; without an answer it waits for ever. */
export function reachFrom(
  asker: string,
  machines: readonly SimulatedMachine[],
  { clock, random, network, net }: World,
): LeaderOptions["reach"] {
  const knock = (member: string, id: string, limitMs: number): Promise<ReachResult> =>
    new Promise((resolve) => {
      clock.after(limitMs, () => resolve("silence"));
      const boot = machines.find((machine) => machine.id === id)?.boot;
      if (net.isCut(member, id)) return;

      const bannerMs = 2 * network.faults.roundTripMs + random() * 3 + net.lateMs(id);
      boot?.life.clock.after(bannerMs, () => net.isCut(id, member) || resolve("banner"));
    });

  const look = async (member: string, ids: readonly string[], limitMs: number): Promise<ReachReport> => {
    const reached = await Promise.all(ids.map((id) => knock(member, id, limitMs)));
    return Object.fromEntries(ids.map((id, i) => [id, reached[i]!]));
  };

  return (member, ids, limitMs) =>
    member === asker
      ? look(member, ids, limitMs)
      : new Promise((resolve) =>
          network.carry(asker, member, async () => {
            const report = await look(member, ids, limitMs);
            network.carry(member, asker, () => resolve(report));
          }),
        );
}
