// A reverse proxy must send requests only to instances that can answer them, wherever these run now. This file computes
// a proxy's environment file, which lists those addresses. Instances that are leaving or unhealthy are listed only if
// there is no better one. controller.ts delivers the file, and decisions/caddy.ts writes the parts for Caddy.

import { isEmptied } from "../../core/cluster/placements.ts";
import type { MachineRecord } from "../../core/cluster/state.ts";
import type { Situation } from "../../core/leader/decisions/situation.ts";
import { type Checks, servingStatusOn, statusOn } from "../../core/leader/decisions/status.ts";
import { isRunning } from "../../core/reconcile/plan.ts";
import { isGlobalLoadedOn, refuseGlobal } from "../../core/schedule/fleet-rules.ts";
import { firstAnswer } from "../../core/schedule/hooks.ts";
import { definitionOn, type View } from "../../core/schedule/view.ts";
import type { FlotillaOptions } from "../../core/unit/flotilla.ts";
import type { Unit } from "../../core/unit/unit.ts";
import { caddyVariables } from "./decisions/caddy.ts";
import {
  claimOf,
  isUpstreamOf,
  ordersOnEachMachine,
  portFor,
  type Route,
  serviceOf,
  type Upstream,
  urlOf,
  withoutOutdatedTemplates,
} from "./options.ts";

export interface UpstreamFacts extends Pick<Situation, "view" | "machines">, Checks {
  isWithdrawn(unit: string, machine: string): boolean;
  /** Whether the next start waits for another unit, which may take any time. */
  isAwaitingTurn(unit: string, machine: string): boolean;
}

/**
 * `leaving`: healthy, but about to stop. `idle`: its socket unit listens for it. `interrupted`: it restarts, or cannot be observed.
 * `unchecked`: its first health check is under way. `down` includes a port that another process has taken.
 */
type Readiness = "serving" | "leaving" | "unhealthy" | "idle" | "interrupted" | "down" | "unchecked";

interface Endpoint {
  readonly unit: string;
  readonly address: string;
  readonly readiness: Readiness;
}

export interface UpstreamFile {
  readonly text: string;
  /** False if the text would change within a moment. */
  readonly isFinal: boolean;
  /** Identifies the endpoints in the text, for the next call. */
  readonly listed: ReadonlySet<string>;
}

const keyOf = ({ unit, address }: Endpoint): string => `${unit} ${address}`;

const unitOf = (key: string): string => key.split(" ")[0] ?? "";

export const listsUnit = (file: UpstreamFile | undefined, unit: string): boolean =>
  [...(file?.listed ?? [])].some((key) => unitOf(key) === unit);

/** The units that lose an endpoint when a proxy gets the second file. */
export const droppedUnits = (before: UpstreamFile | undefined, after: UpstreamFile): string[] =>
  [...(before?.listed ?? [])].filter((key) => !after.listed.has(key)).map(unitOf);

/** Whether the process that runs is about to be replaced. */
const isRestartDue = (facts: UpstreamFacts, unit: string, machine: string): boolean =>
  ["start-due", "queued"].includes(statusOn(facts, unit, machine).code) &&
  !facts.isAwaitingTurn(unit, machine);

/** The environment file of a proxy. `routed` names the units with Route=, and `before` is `listed` of the proxy's present file. */
export function describeUpstreams(
  facts: UpstreamFacts,
  unit: Unit,
  routed: Iterable<string>,
  before: ReadonlySet<string>,
): UpstreamFile {
  const { upstreams, proxy } = unit.flotilla;
  const listed = new Set<string>();
  let isFinal = true;

  const addressesOf = (endpoints: readonly Endpoint[]): string[] => {
    const chosen = ofOneService(choose(endpoints, before), before);
    for (const endpoint of chosen) listed.add(keyOf(endpoint));
    isFinal &&= endpoints.every(({ readiness }) => readiness !== "unchecked");
    return chosen.map(({ address }) => address).sort();
  };

  const own = new Map(
    upstreams.map((upstream) => {
      const names = [...facts.view.state.units.keys()].filter((name) => isUpstreamOf(upstream, name));
      return [upstream.variable, addressesOf(endpointsOf(facts, names, () => upstream))];
    }),
  );

  const lines = [...own].map(([variable, addresses]) => `${variable}="${addresses.join(" ")}"\n`);
  if (proxy) {
    const routes = declaredRoutes(facts.view, proxy.isShared ? routed : []).map(({ route, names }) => {
      const routeIn = ({ routes }: FlotillaOptions) =>
        routes.find((own) => own.host === route.host && urlOf(own) === urlOf(route)) ??
        routes.find((own) => own.host === route.host && claimOf(own) === claimOf(route));

      return { ...route, addresses: addressesOf(endpointsOf(facts, names, routeIn)) };
    });

    const peers = peersOf(facts.view, unit);
    for (const [variable, text] of caddyVariables(proxy, own, routes, peers)) {
      lines.push(`${variable}="${text}"\n`);
    }
  }

  return { text: lines.join(""), isFinal, listed };
}

const addressOn = ({ address }: MachineRecord, port: number): string =>
  `${address.includes(":") ? `[${address}]` : address}:${port}`;

/**
 * The HTTP addresses of a proxy that orders certificates on several machines; otherwise none. The list ignores the machines' state,
 * so it is complete at the first start, and an outage causes no reload.
 */
export function peersOf(view: View, proxy: Unit): string[] {
  const peers = [...view.state.machines.values()]
    .filter((machine) => !refuseGlobal(view, proxy.name, machine))
    .map((machine) => addressOn(machine, 80));
  return ordersOnEachMachine(proxy) && peers.length > 1 ? [...new Set(peers)].sort() : [];
}

/**
 * The port of an instance that is down may belong to another program, so such an instance gets no requests. The exception is one
 * that had the port until an interruption: the proxy can retry it, and needs no reload for a restart.
 */
function choose(endpoints: readonly Endpoint[], before: ReadonlySet<string>): readonly Endpoint[] {
  const tiers = (["serving", "leaving", "unhealthy", "idle"] as const).map((tier) =>
    endpoints.filter(({ readiness }) => readiness === tier),
  );

  return (
    tiers.find(({ length }) => length > 0) ??
    endpoints.filter((endpoint) => endpoint.readiness === "interrupted" && before.has(keyOf(endpoint)))
  );
}

/** While a service is renamed, two services have its route. The former one keeps the requests until the other is in a better state. */
function ofOneService(endpoints: readonly Endpoint[], before: ReadonlySet<string>): readonly Endpoint[] {
  const first = endpoints.find((endpoint) => before.has(keyOf(endpoint))) ?? endpoints[0];
  return endpoints.filter(({ unit }) => first && serviceOf(unit) === serviceOf(first.unit));
}

/** Each route with the units that declare it with either scheme, which differ during a rollout. */
function declaredRoutes({ catalog }: View, routed: Iterable<string>): { route: Route; names: string[] }[] {
  const found = new Map<string, { route: Route; names: string[] }>();
  const units = new Map<string, string[]>();
  for (const name of withoutOutdatedTemplates([...routed]).sort()) {
    for (const route of catalog.get(name)?.flotilla.routes ?? []) {
      const names = units.get(claimOf(route)) ?? [];
      if (names.at(-1) !== name) names.push(name);
      units.set(claimOf(route), names);
      found.set(urlOf(route), { route, names });
    }
  }

  return [...found.values()];
}

function endpointsOf(
  facts: UpstreamFacts,
  names: readonly string[],
  targetIn: (options: FlotillaOptions) => Pick<Upstream, "portName"> | undefined,
): Endpoint[] {
  const { view } = facts;
  const { units, machines, placements } = view.state;
  return names
    .filter((name) => units.get(name)?.desired === "launched")
    .flatMap((name) => {
      const hosts = view.catalog.globals.has(name)
        ? [...machines.values()].filter((machine) => isGlobalLoadedOn(view, name, machine))
        : [machines.get(placements.get(name)?.machine ?? "") ?? []].flat();

      return hosts.flatMap((machine) => {
        const options = definitionOn(view, name, machine.id)?.flotilla;
        const target = options && targetIn(options);
        const port = target && portFor(target, options.ports);
        if (port === undefined) return [];

        return {
          unit: name,
          address: addressOn(machine, port),
          readiness: readinessOf(facts, name, machine),
        };
      });
    });
}

function readinessWithoutProcess(facts: UpstreamFacts, unit: string, machine: string): Readiness {
  const { state, catalog } = facts.view;

  const isListening = (name: string): boolean =>
    name.endsWith(".socket") && servingStatusOn(facts, name, machine).state === "ready";

  if ([...catalog.wanters(unit)].some(isListening)) return "idle";

  // It may keep crashing because its port is taken.
  if (firstAnswer((hooks) => hooks.healthOf?.(state, facts, unit, machine, false))?.code === "crash-loop") {
    return "down";
  }

  const observed = facts.machines.get(machine)?.units?.of(unit);
  return !observed || isRunning(observed) || observed.isStarting || facts.isWithdrawn(unit, machine)
    ? "interrupted"
    : "down";
}

function readinessOf(facts: UpstreamFacts, unit: string, machine: MachineRecord): Readiness {
  const { state } = facts.view;
  const controller = facts.machines.get(machine.id);

  // A new leader has not observed the unit yet, and must not take it away from a proxy that uses it.
  if (controller?.phase === "connecting" && machine.status === "up" && !state.ailments.has(unit)) {
    return isEmptied(state, machine) ? "leaving" : "serving";
  }

  if (servingStatusOn(facts, unit, machine.id).state !== "ready") {
    return readinessWithoutProcess(facts, unit, machine.id);
  }

  const { state: checked, code } = servingStatusOn(facts, unit, machine.id, facts);
  if (code === "port-taken") return "down";
  if (checked !== "ready") return code === "first-check" ? "unchecked" : "unhealthy";

  const isLeaving = isEmptied(state, machine) || machine.status === "draining" || state.moves.has(unit);
  const isRestarting = facts.isWithdrawn(unit, machine.id) || isRestartDue(facts, unit, machine.id);
  return isLeaving || isRestarting ? "leaving" : "serving";
}
