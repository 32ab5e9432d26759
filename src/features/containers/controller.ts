// A machine's firewall can block a container's traffic although the container runs. The leader therefore keeps a unit
// on each machine with containers that maintains their firewall rules, and it connects to published ports from other
// machines. A failed connection leads only to a warning.

import { isDeepStrictEqual } from "node:util";
import { givenName } from "../../core/cluster/machine-names.ts";
import { servingStatusOn } from "../../core/leader/decisions/status.ts";
import type { Controller, ControllerHooks } from "../../core/leader/hooks.ts";
import type { Leader } from "../../core/leader/leader.ts";
import { createQueue } from "../../core/leader/queue.ts";
import type { MachineLink } from "../../core/machine/link.ts";
import { isGlobalLoadedOn } from "../../core/schedule/fleet-rules.ts";
import { definitionOn, type View } from "../../core/schedule/view.ts";
import type { Unit } from "../../core/unit/unit.ts";
import { describeError } from "../../util/error.ts";
import { virtualAddressesOf } from "../addresses/decisions.ts";
import {
  type FirewallSettings,
  firewallSettings,
  judgeProbes,
  type PortProbe,
  type PortWarning,
  type Target,
  targetsOf,
  unchecked,
  unrepaired,
} from "./decisions/published-ports.ts";
import { isContainer } from "./options.ts";

declare module "../../core/leader/leader.ts" {
  interface Leader {
    readonly firewalls: Firewalls;
    readonly publishedPorts: PublishedPorts;
  }
}

const INTERVAL_MS = 30_000;

/** The interval before the first check, and while something is wrong. */
const RECHECK_MS = 10_000;
const PEERS_MAX = 2;

/** Keeps flotilla-firewall.service running, with current settings, on the machines that have containers. */
interface Firewalls extends Controller {
  errorOn(machine: string): string | undefined;
}

function settingsOn(view: View, containers: Iterable<string>, id: string): FirewallSettings | undefined {
  const { catalog, state } = view;
  const machine = state.machines.get(id);
  const units = [...containers]
    .filter((name) =>
      catalog.globals.has(name) ? machine && isGlobalLoadedOn(view, name, machine) : view.homeOf(name) === id,
    )
    .flatMap((name) => definitionOn(view, name, id) ?? []);
  if (units.length === 0) return undefined;

  return firewallSettings(
    units,
    [...state.machines.values()].map(({ address }) => address),
  );
}

function createFirewalls(leader: Leader): Firewalls {
  const { view, controllers, clock } = leader;

  /** With the last machine of each. */
  const containers = new Map<string, string | undefined>();
  const sent = new Map<
    string,
    { link: MachineLink; settings: FirewallSettings; dueMs: number; error: string | undefined }
  >();

  const queue = createQueue<{ link: MachineLink; settings: FirewallSettings | undefined }>(leader, {
    decide: (machine) => {
      const [link, last] = [controllers.get(machine)?.link, sent.get(machine)];
      const settings = settingsOn(view, containers.keys(), machine);
      if (!link || (!settings && !last)) return {};

      const isCurrent = last?.link === link && isDeepStrictEqual(last.settings, settings);
      const againMs = isCurrent ? last.dueMs - clock.now() : 0;
      return againMs > 0 ? { againMs } : { task: { link, settings } };
    },
    perform: async (machine, { link, settings }) => {
      const error = await link.maintainFirewall(settings ?? firewallSettings([], []));
      const dueMs = clock.now() + (error ? RECHECK_MS / 2 : INTERVAL_MS);
      if (settings) sent.set(machine, { link, settings, dueMs, error });
      else sent.delete(machine);
    },
  });

  /** Records a change of a unit, and returns the machines that it concerns. */
  const track = (name: string): string[] => {
    const homes = [containers.get(name), view.homeOf(name)];
    if (isContainer(view.catalog.get(name)?.text ?? "")) containers.set(name, view.homeOf(name));
    else if (!containers.delete(name)) return [];

    return view.catalog.globals.has(name) ? [...controllers.keys()] : homes.flatMap((id) => id ?? []);
  };

  return {
    look: (keys, subject) => queue.look(subject === "units" ? new Set([...keys].flatMap(track)) : keys),
    errorOn: (machine) => queue.problem(machine) ?? sent.get(machine)?.error,
    end: queue.end,
  };
}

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
        const hasPorts = unit?.compose !== undefined && unit.flotilla.ports.length > 0;
        if (!hasPorts || !machine || servingStatusOn(situation(), name, machine).state !== "ready") {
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
  controllers: [
    { name: "firewalls", watches: ["units", "machines"], create: createFirewalls },
    { name: "publishedPorts", watches: ["units"], create: createPublishedPorts },
  ],
};
