// Reads the public addresses of the machines, for the units that publish them in DNS, and to tell where a published port
// answers. The cluster's state may have only the address at which the machines reach each other.

import type { WatchSubject } from "../../../core/leader/hooks.ts";
import type { Leader } from "../../../core/leader/leader.ts";
import { createQueue, type LeaderComponent } from "../../../core/leader/queue.ts";
import type { MachineLink } from "../../../core/machine/link.ts";
import type { Unit } from "../../../core/unit/unit.ts";
import type { UpstreamFile } from "../decisions.ts";

declare module "../../../core/leader/leader.ts" {
  interface Leader {
    readonly publicAddresses: PublicAddresses;
  }
}

interface PublicAddresses extends LeaderComponent {
  /** Adds the variable that dns-records.sh reads, if the unit updates DNS records. */
  addTo(unit: Unit, file: UpstreamFile): UpstreamFile;
  /** Empty until the machine has been read. */
  of(machine: string): readonly string[];
}

const isUpdater = (unit: Unit | undefined): boolean => (unit?.flotilla.publishedHosts.length ?? 0) > 0;

/** A machine is read once for each connection, and only once there is an updater or a Compose project. */
export function createPublicAddresses(leader: Leader): PublicAddresses {
  const { view, controllers } = leader;
  const updaters = new Set<string>();
  let hasProjects = false;
  const found = new Map<string, { readonly link: MachineLink; readonly addresses: readonly string[] }>();

  const unreadLink = (machine: string): MachineLink | undefined => {
    const link = controllers.get(machine)?.link;
    return link === found.get(machine)?.link ? undefined : link;
  };

  const queue = createQueue<MachineLink>(leader, {
    decide: (machine) => {
      const link = unreadLink(machine);
      return link ? { task: link } : {};
    },
    perform: async (machine, link) => {
      const { sourceAddresses } = await link.readExposure();
      found.set(machine, { link, addresses: sourceAddresses });
      leader.upstreams.look(updaters);
    },
  });

  return {
    look: (changed, subject?: WatchSubject) => {
      for (const name of subject === "machines" ? [] : changed) {
        hasProjects ||= view.catalog.get(name)?.compose !== undefined;
        if (isUpdater(view.catalog.get(name))) {
          updaters.add(name);
        } else {
          updaters.delete(name);
        }
      }

      if (updaters.size > 0 || hasProjects) {
        queue.look(controllers.keys());
      }
    },
    of: (machine) => found.get(machine)?.addresses ?? [],
    addTo: (unit, file) => {
      if (!isUpdater(unit)) {
        return file;
      }

      const machines = [...view.state.machines.values()];
      const pairs = machines.flatMap(({ id, address }) =>
        (found.get(id)?.addresses ?? []).map((one) => `${address}=${one}`),
      );

      // An incomplete list would take working machines out of DNS for a moment.
      const isReading = machines.some(
        ({ id }) =>
          updaters.has(unit.name) && !found.has(id) && unreadLink(id) && queue.problem(id) === undefined,
      );

      return {
        ...file,
        text: `${file.text}PUBLIC_ADDRESSES="${pairs.sort().join(" ")}"\n`,
        isFinal: file.isFinal && !isReading,
      };
    },
    end: queue.end,
  };
}
