// A machine's firewall can block a container's traffic although the container runs. The leader therefore connects to
// published ports from other machines. A failed connection leads only to a warning.

import { givenName } from "../../core/cluster/machine-names.ts";
import { servingStatusOn } from "../../core/leader/decisions/status.ts";
import type { Controller, ControllerHooks } from "../../core/leader/hooks.ts";
import type { Leader } from "../../core/leader/leader.ts";
import { createQueue } from "../../core/leader/queue.ts";
import type { Unit } from "../../core/unit/unit.ts";
import { describeError } from "../../util/error.ts";
import { virtualAddressesOf } from "../addresses/decisions.ts";
import {
  judgeProbes,
  type PortProbe,
  type PortWarning,
  type Target,
  targetsOf,
  unchecked,
  unrepaired,
} from "./decisions/published-ports.ts";

declare module "../../core/leader/leader.ts" {
  interface Leader {
    readonly publishedPorts: PublishedPorts;
  }
}

const INTERVAL_MS = 30_000;

/** The interval before the first check, and while something is wrong. */
const RECHECK_MS = 10_000;
const PEERS_MAX = 2;

/** Connects to published ports from other machines. The result is no part of a unit's health, so it restarts and moves nothing. */
interface PublishedPorts extends Controller {
  warningOf(unit: string): string | undefined;
}

/** The checks of a container since it began to run on a machine. */
interface Checks {
  readonly unit: Unit;
  readonly machine: string;
  dueMs: number;
  failingSinceMs?: number | undefined;
  reported?: string | undefined;
}

async function probe(
  { view, controllers }: Leader,
  machine: string,
  { host, port }: Target,
): Promise<PortProbe> {
  const connectFrom = (id: string): Promise<string | undefined> =>
    controllers.get(id)?.link?.tryPort(host, port) ?? Promise.reject(new Error("a machine is not connected"));

  const others = [...view.state.machines.values()].filter(
    ({ id }) => id !== machine && controllers.get(id)?.phase === "ready",
  );

  const peers: PortProbe["peers"][number][] = [];
  for (const other of others.slice(0, PEERS_MAX)) {
    const error = await connectFrom(other.id);
    peers.push({ name: givenName(other) ?? other.address, error });
    if (!error) return { port, peers };
  }

  return { port, peers, localError: await connectFrom(machine) };
}

async function checkPorts(leader: Leader, { unit, machine }: Checks): Promise<PortWarning | undefined> {
  const { view, firewalls } = leader;
  const error = firewalls.errorOn(machine);
  if (error) return unrepaired(error);

  const address = view.state.machines.get(machine)?.address ?? "";
  const probes: PortProbe[] = [];

  // One at a time, because the checks of starting units use the same connections.
  for (const target of targetsOf(unit, address, virtualAddressesOf(view, unit.name))) {
    probes.push(await probe(leader, machine, target));
  }

  return judgeProbes(probes);
}

function createPublishedPorts(leader: Leader): PublishedPorts {
  const { view, clock, situation, watchers } = leader;
  const all = new Map<string, Checks>();
  const queue = createQueue<Checks>(leader, {
    decide: (name) => {
      const checks = all.get(name);
      if (!checks) return {};
      return checks.dueMs > clock.now() ? { againMs: checks.dueMs - clock.now() } : { task: checks };
    },
    perform: async (name, checks) => {
      const warning = await checkPorts(leader, checks).catch((error) => unchecked(describeError(error)));
      const [nowMs, before] = [clock.now(), checks.reported];
      const sinceMs = checks.failingSinceMs ?? nowMs;
      checks.failingSinceMs = warning && sinceMs;
      checks.reported = warning && nowMs - sinceMs >= warning.afterMs ? warning.message : undefined;
      checks.dueMs = nowMs + Math.max(warning ? RECHECK_MS : INTERVAL_MS, all.size * 250);
      if (checks.reported !== before) watchers.touch([name]);
    },
  });

  return {
    look: (names) => {
      for (const name of names) {
        const [unit, machine, known] = [view.catalog.get(name), view.homeOf(name), all.get(name)];
        if (
          !unit?.compose?.service ||
          !machine ||
          servingStatusOn(situation(), name, machine).state !== "ready"
        ) {
          all.delete(name);
        } else if (known?.machine !== machine || known.unit.hash !== unit.hash) {
          all.set(name, { unit, machine, dueMs: clock.now() + RECHECK_MS });
          queue.look([name]);
        }
      }
    },
    warningOf: (name) => all.get(name)?.reported,
    end: queue.end,
  };
}

export const hooks: ControllerHooks = {
  controllers: [{ name: "publishedPorts", watches: ["units"], create: createPublishedPorts }],
};
