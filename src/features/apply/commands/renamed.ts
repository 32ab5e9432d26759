import type { KnownUnit } from "../../../cli/units/resolve.ts";
import { serviceOf } from "../../proxy/options/route.ts";
import { isOwned, parseKnown } from "./plan.ts";
import type { SourceUnit } from "./units.ts";

/** Names in each unit the services that are pruned entirely and have one of its hosts, so that the cluster lets it have their routes. */
export function withPrunedRoutes(
  units: readonly SourceUnit[],
  known: readonly KnownUnit[],
  owns: readonly string[] | undefined,
): readonly SourceUnit[] {
  const present = known.filter(({ isDestroyed }) => !isDestroyed);
  const foreign = present.filter(({ name }) => !isOwned(name, owns));
  const kept = new Set([...units.map(({ unit }) => unit), ...foreign].map(({ name }) => serviceOf(name)));
  const pruned = present.filter(({ name }) => !kept.has(serviceOf(name))).map(parseKnown);
  return units.map((local) => {
    const hosts = local.unit.flotilla.routes.map(({ host }) => host);
    const former = pruned.filter(({ flotilla }) => flotilla.routes.some(({ host }) => hosts.includes(host)));
    const routesOf = [...new Set(former.map(({ name }) => serviceOf(name)))];
    return routesOf.length === 0 ? local : { ...local, routesOf };
  });
}
