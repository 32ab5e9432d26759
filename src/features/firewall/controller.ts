// Keeps flotilla-firewall.service running, with current settings, on the machines that have containers or routed services.

import { isDeepStrictEqual } from "node:util";
import type { Controller, ControllerHooks } from "../../core/leader/hooks.ts";
import type { Leader } from "../../core/leader/leader.ts";
import { createQueue } from "../../core/leader/queue.ts";
import type { MachineLink } from "../../core/machine/link.ts";
import { isGlobalLoadedOn } from "../../core/schedule/fleet-rules.ts";
import { definitionOn, type View } from "../../core/schedule/view.ts";
import type { Unit } from "../../core/unit/unit.ts";
import { isContainer } from "../containers/options.ts";
import { type FirewallSettings, firewallSettings, routedPortsOf } from "./decisions/rules.ts";

declare module "../../core/leader/leader.ts" {
  interface Leader {
    readonly firewalls: Firewalls;
  }
}

interface Firewalls extends Controller {
  errorOn(machine: string): string | undefined;
}

const INTERVAL_MS = 30_000;
const RETRY_MS = 5_000;

/** Whether the unit may have rules, or affects those of others. */
const isRelevant = ({ text, flotilla }: Unit): boolean =>
  flotilla.ports.length > 0 || flotilla.proxy !== undefined || isContainer(text);

function settingsOn(view: View, relevant: Iterable<string>, id: string): FirewallSettings | undefined {
  const machine = view.state.machines.get(id);
  const units = [...relevant]
    .filter((name) =>
      view.catalog.globals.has(name)
        ? machine && isGlobalLoadedOn(view, name, machine)
        : view.homeOf(name) === id,
    )
    .flatMap((name) => definitionOn(view, name, id) ?? [])
    .filter((unit) => isContainer(unit.text) || routedPortsOf(view, unit).length > 0);

  return units.length > 0 ? firewallSettings(view, units) : undefined;
}

function createFirewalls(leader: Leader): Firewalls {
  const { view, controllers, clock } = leader;

  /** The definition and the machine of each, as last seen. */
  const relevant = new Map<string, { readonly unit: Unit; readonly home: string | undefined }>();
  const sent = new Map<
    string,
    { link: MachineLink; settings: FirewallSettings; dueMs: number; error: string | undefined }
  >();

  const queue = createQueue<{ link: MachineLink; settings: FirewallSettings | undefined }>(leader, {
    decide: (machine) => {
      const [link, last] = [controllers.get(machine)?.link, sent.get(machine)];
      const settings = settingsOn(view, relevant.keys(), machine);
      if (!link || (!settings && !last)) return {};

      const isCurrent = last?.link === link && isDeepStrictEqual(last.settings, settings);
      const againMs = isCurrent ? last.dueMs - clock.now() : 0;
      return againMs > 0 ? { againMs } : { task: { link, settings } };
    },
    perform: async (machine, { link, settings }) => {
      const error = await link.maintainFirewall(settings ?? firewallSettings(view, []));
      const dueMs = clock.now() + (error ? RETRY_MS : INTERVAL_MS);
      if (settings) sent.set(machine, { link, settings, dueMs, error });
      else sent.delete(machine);
    },
  });

  /** Records a change of a unit, and returns the machines that it concerns. Links and private ports concern all. */
  const track = (name: string): string[] => {
    const [unit, home, last] = [view.catalog.get(name), view.homeOf(name), relevant.get(name)];
    if (unit && isRelevant(unit)) relevant.set(name, { unit, home });
    else if (!relevant.delete(name)) return [];

    const isShared = [unit, last?.unit].some((one) => one?.compose || one?.flotilla.proxy);
    const isChanged = unit !== last?.unit || home !== last?.home;
    return view.catalog.globals.has(name) || (isShared && isChanged)
      ? [...controllers.keys()]
      : [last?.home, home].flatMap((id) => id ?? []);
  };

  return {
    // Every machine admits the addresses of the others.
    look: (keys, subject) =>
      queue.look(
        subject === "units" ? new Set([...keys].flatMap(track)) : new Set([...keys, ...sent.keys()]),
      ),
    errorOn: (machine) => queue.problem(machine) ?? sent.get(machine)?.error,
    end: queue.end,
  };
}

export const hooks: ControllerHooks = {
  controllers: [{ name: "firewalls", watches: ["units", "machines"], create: createFirewalls }],
};
