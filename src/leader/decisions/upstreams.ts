import { isEmptied } from "../../cluster/reboots.ts";
import type { MachineRecord } from "../../cluster/state.ts";
import { isGlobalLoadedOn } from "../../schedule/constraint.ts";
import { definitionOn } from "../../schedule/definitions.ts";
import { parseUnitName } from "../../unit/name.ts";
import { portFor, type Upstream } from "../../unit/upstream.ts";
import type { Situation } from "../situation.ts";
import { type Checks, servingStatusOn } from "./status.ts";

export interface UpstreamFacts extends Pick<Situation, "view" | "machines">, Checks {
  isWithdrawn(unit: string, machine: string): boolean;
}

/** `leaving`: healthy, but about to stop. `unchecked`: its first health check is under way. */
type Readiness = "serving" | "leaving" | "unhealthy" | "down" | "unchecked";

export const isUpstreamOf = ({ unit }: Upstream, name: string): boolean =>
  name === unit || (name.includes("@") && parseUnitName(name).template === unit);

/** The environment file of a proxy, and whether it would change within a moment. */
export function describeUpstreams(
  facts: UpstreamFacts,
  upstreams: readonly Upstream[],
): { readonly text: string; readonly isFinal: boolean } {
  const lists = upstreams.map((upstream) => ({ ...upstream, endpoints: endpointsOf(facts, upstream) }));
  const lines = lists.map(({ variable, endpoints }) => {
    // Trying an instance that may be down is better than refusing every request.
    const tiers = (["serving", "leaving", "unhealthy"] as const).map((tier) =>
      endpoints.filter(({ readiness }) => readiness === tier),
    );
    const chosen = tiers.find(({ length }) => length > 0) ?? endpoints;
    return `${variable}="${chosen
      .map(({ address }) => address)
      .sort()
      .join(" ")}"\n`;
  });
  const isFinal = lists.every(({ endpoints }) =>
    endpoints.every(({ readiness }) => readiness !== "unchecked"),
  );
  return { text: lines.join(""), isFinal };
}

function endpointsOf(facts: UpstreamFacts, upstream: Upstream): { address: string; readiness: Readiness }[] {
  const { view } = facts;
  const { units, machines, placements } = view.state;
  const names = [...units.keys()].filter(
    (name) => isUpstreamOf(upstream, name) && units.get(name)?.desired === "launched",
  );
  return names.flatMap((name) => {
    const homes = view.catalog.globals.has(name)
      ? [...machines.values()].filter((machine) => isGlobalLoadedOn(view, name, machine))
      : [machines.get(placements.get(name)?.machine ?? "") ?? []].flat();
    return homes.flatMap((machine) => {
      const port = portFor(upstream, definitionOn(view, name, machine.id)?.flotilla.ports ?? []);
      const host = machine.address.includes(":") ? `[${machine.address}]` : machine.address;
      return port === undefined
        ? []
        : { address: `${host}:${port}`, readiness: readinessOf(facts, name, machine) };
    });
  });
}

function readinessOf(facts: UpstreamFacts, unit: string, machine: MachineRecord): Readiness {
  const { state } = facts.view;
  const controller = facts.machines.get(machine.id);
  // A new leader has not seen the unit yet, and must not take it away from a proxy that uses it.
  if (controller?.phase === "connecting")
    return machine.status === "up" && !state.ailments.has(unit) ? "serving" : "down";
  if (servingStatusOn(facts, unit, machine.id).state !== "ready") return "down";
  const { state: checked, code } = servingStatusOn(facts, unit, machine.id, facts);
  if (checked !== "ready") return code === "first-check" ? "unchecked" : "unhealthy";
  const isLeaving = isEmptied(state, machine) || machine.status === "draining" || state.moves.has(unit);
  return isLeaving || facts.isWithdrawn(unit, machine.id) ? "leaving" : "serving";
}
