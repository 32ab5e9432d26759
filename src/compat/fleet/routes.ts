import type { RouteHooks } from "../../api/hooks.ts";
import { confirmed } from "../../api/routes/leading.ts";
import { jsonText, Reply, type Route, route } from "../../api/server/route.ts";
import { unitNames } from "../../api/views/unit-cache.ts";
import { FlotillaError } from "../../util/error.ts";
import { decodeSettings } from "../../util/text-file.ts";
import * as contract from "./contract.ts";
import { fleetDialect, fleetJson, fleetPrefixes } from "./dialect.ts";
import { discovery } from "./discovery.ts";
import { pageOf } from "./page.ts";
import { readPatch } from "./patch.ts";
import { setUnit } from "./set-unit.ts";
import { fleetMachines, fleetStates, fleetUnit, listedUnit } from "./views.ts";

const tokensOf = (search: URLSearchParams) => search.getAll("nextPageToken");
const missing = (message: string) => new FlotillaError("unit-not-found", message);

const unitRoutes = (prefix: string): Route[] => [
  route(`GET ${prefix}/units`, "read", {
    summary: "List units, one page at a time",
    query: contract.fleetPageQuery,
    answer: contract.fleetUnitPage,
    handle: async ({ leading, request, isAnybody }) => {
      const names = [...leading.leader.view.state.units.keys()].sort();
      const { items, ...next } = pageOf(names, tokensOf(request.search));
      const start = JSON.stringify(next).slice(0, -1);
      const units = items.flatMap((name) => listedUnit(leading.leader, name, isAnybody) ?? []).join(",");
      return jsonText(`${start}${start === "{" ? "" : ","}"units":[${units}]}`);
    },
  }),
  route(`GET ${prefix}/units/:unitName`, "read", {
    summary: "Get a unit",
    answer: contract.fleetUnit,
    handle: async ({ leading, path, isAnybody }) => {
      const unit = fleetUnit(leading.leader, path.unitName, isAnybody);
      if (!unit) throw missing("unit does not exist");
      return jsonText(unit);
    },
  }),
  route(`PUT ${prefix}/units/:unitName`, "operate", {
    summary: "Create a unit, replace its options, or set its desired state",
    isKeyless: true,
    answer: "none",
    handle: async ({ leading, path, request, key }) => {
      const what = await setUnit(leading, path.unitName, {
        contentTypes: request.contentTypes,
        body: request.raw,
        key,
      });
      return new Reply(what === "created" ? 201 : 204);
    },
  }),
  route(`DELETE ${prefix}/units/:unitName`, "operate", {
    summary: "Stop and destroy a unit",
    isKeyless: true,
    answer: "none",
    handle: async ({ leading, path, key }) => {
      const name = path.unitName;
      await confirmed(leading);
      const { units, answers } = leading.leader.view.state;
      // A repeated request finds no unit if its first attempt has removed it.
      if (!units.has(name) && !answers.has(key)) throw missing("unit does not exist");
      await leading.requests.destroy([name], key);
      return new Reply(204);
    },
  }),
];

const stateRoutes = (prefix: string): Route[] => [
  route(`GET ${prefix}/state`, "read", {
    summary: "List the systemd states of units on each machine, one page at a time",
    query: contract.fleetStateQuery,
    answer: contract.fleetStatePage,
    handle: async ({ leading, query: { machineID = "", unitName = "" }, request }) => {
      const { leader } = leading;
      const names = unitName === "" ? unitNames(leader) : [unitName];
      const states = names
        .flatMap((name) => fleetStates(leader, name))
        .filter((state) => machineID === "" || state.machineID === machineID);
      const { items, ...next } = pageOf(states, tokensOf(request.search));
      return fleetJson(200, { ...next, states: items });
    },
  }),
  route(`GET ${prefix}/state/:unitName`, "read", {
    summary: "Get the systemd state of a unit; for a global unit, on the first machine",
    answer: contract.fleetState,
    handle: async ({ leading, path }) => {
      const [state] = fleetStates(leading.leader, path.unitName);
      if (!state) throw missing("unit state does not exist");
      return fleetJson(200, state);
    },
  }),
];

const machineRoutes = (prefix: string): Route[] => [
  route(`GET ${prefix}/machines`, "read", {
    summary: "List the available machines, one page at a time",
    query: contract.fleetPageQuery,
    answer: contract.fleetMachinePage,
    handle: async ({ leading, request }) => {
      const { items, ...next } = pageOf(fleetMachines(leading.leader), tokensOf(request.search));
      return fleetJson(200, { machines: items, ...next });
    },
  }),
  route(`PATCH ${prefix}/machines`, "operate", {
    summary: "Set or remove dynamic metadata, which overrides the metadata from enrolment",
    isKeyless: true,
    answer: "none",
    handle: async ({ leading, request, key }) => {
      const changes = readPatch(parse(request.raw));
      if (changes.length > 0) await leading.requests.setMetadata(changes, key);
      return new Reply(204, "", { "Content-Type": "application/json" });
    },
  }),
  route(`GET ${prefix}/discovery`, "read", {
    summary: "Get fleet's discovery document",
    isLocal: true,
    answer: contract.fleetDiscovery,
    handle: async () => fleetJson(200, discovery),
  }),
];

/** fleet's API v1, under both prefixes. */
const routes = fleetPrefixes.flatMap((prefix) => [
  ...unitRoutes(prefix),
  ...stateRoutes(prefix),
  ...machineRoutes(prefix),
]);

export const hooks: RouteHooks = { routes, dialect: fleetDialect };

function parse(body: Buffer): unknown {
  try {
    return JSON.parse(decodeSettings(body, "the request"));
  } catch (cause) {
    throw new FlotillaError("body-malformed", "unable to decode body", { cause });
  }
}
