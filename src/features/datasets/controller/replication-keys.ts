// A service's machine sends its snapshots to the standby over SSH, with a key that the cluster manages. This file
// creates those keys, and installs on each standby the grants that admit them.

import { isDeepStrictEqual } from "node:util";
import type { LeaderContext } from "../../../core/leader/context.ts";
import { resultOf } from "../../../core/leader/propose.ts";
import { createQueue, type LeaderComponent } from "../../../core/leader/queue.ts";
import type { MachineLink } from "../../../core/machine/link.ts";
import { type Grant, grantsOn, needsKey, OVERLAP_MS } from "../decisions/replication.ts";
import { accessFiles } from "../scripts/storage.ts";
import { linkTo } from "./link.ts";

/** Gives a dataset a new key in each placement, so that the service's former machines lose access to the replica. */
export function rotateKeys(context: LeaderContext): LeaderComponent {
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

export interface Grants extends LeaderComponent {
  /** Lets a service reach its snapshots on a former standby. A change of leader ends that early. */
  grantTemporarily(unit: string, machine: string, ms: number): Promise<void>;
}

/** Keeps the replication keys on each machine equal to its grants. Clusters without such keys are never touched. */
export function installGrants(context: LeaderContext): Grants {
  const { view, clock, controllers } = context;
  const installed = new Map<string, Installation>();

  const temporary = new Set<{
    readonly unit: string;
    readonly machine: string;
    readonly cancel: () => void;
  }>();

  const dueOn = (machine: string): Grant[] =>
    grantsOn(
      view,
      machine,
      clock.wall(),
      [...temporary].flatMap((one) => (one.machine === machine ? one.unit : [])),
    );

  const install = async (machine: string, { link, grants }: Installation): Promise<void> => {
    await link.writeFiles(accessFiles(grants));
    await link.authorizeReplication(grants);
    installed.set(machine, { link, grants });
  };

  const queue = createQueue<Installation>(context, {
    decide: (machine) => {
      const link = controllers.get(machine)?.link;
      const before = installed.get(machine);
      const keys = [...view.state.newestData.values()].flatMap((dataset) => dataset.keys ?? []);
      if (!link || (keys.length === 0 && !before?.grants.length)) return {};

      const wallMs = clock.wall();
      const grants = dueOn(machine);
      if (before?.link !== link || !isDeepStrictEqual(before.grants, grants)) {
        return { task: { link, grants } };
      }

      const overlapsMs = keys.map(({ since }) => since + OVERLAP_MS - wallMs).filter((ms) => ms > 0);
      return overlapsMs.length > 0 ? { againMs: Math.min(...overlapsMs) } : {};
    },
    perform: install,
  });

  return {
    look: queue.look,
    end: () => {
      for (const { cancel } of temporary) cancel();
      queue.end();
    },
    grantTemporarily: async (unit, machine, ms) => {
      const revoke = (): void => {
        temporary.delete(grant);
        queue.look([machine]);
      };

      const grant = { unit, machine, cancel: clock.after(ms, revoke) };
      temporary.add(grant);
      await install(machine, { link: linkTo(context, machine), grants: dueOn(machine) });
      queue.look([machine]);
    },
  };
}
