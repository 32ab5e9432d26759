import type { LeaderContext } from "../../../core/leader/context.ts";
import { resultOf } from "../../../core/leader/propose.ts";
import { createQueue, type Part } from "../../../core/leader/queue.ts";
import type { MachineLink } from "../../../core/machine/link.ts";
import { type Grant, grantsOn, needsKey, OVERLAP_MS } from "../decisions/replication-keys.ts";
import { accessFiles } from "../scripts/replication-access.ts";

/** Gives a dataset a new key in each placement, so that the service's former machines lose access to the replica. */
export function rotateKeys(context: LeaderContext): Part {
  const { view, propose } = context;
  return createQueue<true>(context, {
    decide: (unit) => {
      const dataset = view.state.newestData.get(unit);
      return dataset && dataset.keys?.stay !== dataset.stay && needsKey(view, unit) ? { task: true } : {};
    },
    perform: async (unit) => {
      // Imported on demand, because the simulator runs the leader without an SSH library.
      const { generateKeyPair } = await import("../../../core/machine/ssh/keys.ts");
      const current = view.state.newestData.get(unit)?.keys?.next ?? generateKeyPair();
      resultOf(await propose({ kind: "replication-keys", unit, current, next: generateKeyPair() }));
    },
  });
}

interface Installation {
  readonly link: MachineLink;
  readonly grants: readonly Grant[];
}

/** Keeps the replication keys on each machine equal to its grants. Clusters without such keys are never touched. */
export function installGrants(context: LeaderContext): Part {
  const { view, clock, controllers } = context;
  const installed = new Map<string, Installation>();
  return createQueue<Installation>(context, {
    decide: (machine) => {
      const link = controllers.get(machine)?.link;
      const before = installed.get(machine);
      const keys = [...view.state.newestData.values()].flatMap((dataset) => dataset.keys ?? []);
      if (!link || (keys.length === 0 && !before?.grants.length)) return {};
      const wallMs = clock.wall();
      const grants = grantsOn(view, machine, wallMs);
      if (before?.link !== link || JSON.stringify(before.grants) !== JSON.stringify(grants))
        return { task: { link, grants } };
      const overlapsMs = keys.map(({ since }) => since + OVERLAP_MS - wallMs).filter((ms) => ms > 0);
      return overlapsMs.length > 0 ? { againMs: Math.min(...overlapsMs) } : {};
    },
    perform: async (machine, { link, grants }) => {
      if (grants.length > 0) await link.writeFiles(accessFiles(grants));
      await link.authorizeReplication(grants);
      installed.set(machine, { link, grants });
    },
  });
}
