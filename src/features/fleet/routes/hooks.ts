// The HTTP API of CoreOS fleet, version 1, for programs that were written against it. The routes translate fleet's
// requests into Flotilla's, and answer with fleet's JSON, paging and errors. requests.ts has the rules for changes.

import type { Dialect, RouteHooks } from "../../../api/hooks.ts";
import { confirmed } from "../../../api/routes/leading.ts";
import { parseJson } from "../../../api/server/body.ts";
import { jsonText, Reply, type Route, route } from "../../../api/server/route.ts";
import { unitNames } from "../../../api/views/unit-cache.ts";
import { FlotillaError } from "../../../util/error.ts";
import { version } from "../../../util/version.ts";
import * as contract from "./contract.ts";
import { discovery } from "./discovery.ts";
import { readPatch, setUnit } from "./requests.ts";
import { fleetMachines, fleetStates, fleetUnit, listedUnit } from "./views.ts";

/** Paths of fleet's API. The second is its older name. */
const fleetPrefixes = ["/fleet/v1", "/v1-alpha"] as const;

const fleetJson = (status: number, value: unknown, headers: Readonly<Record<string, string>> = {}): Reply =>
  new Reply(status, JSON.stringify(value), { "Content-Type": "application/json", ...headers });

/** fleet's errors have a numeric code and a message. */
const fleetDialect: Dialect = {
  covers: (path) => fleetPrefixes.some((prefix) => path === prefix || path.startsWith(`${prefix}/`)),
  tag: "fleet",
  errorSchema: {
    type: "object",
    properties: {
      error: {
        type: "object",
        properties: { code: { type: "integer" }, message: { type: "string" } },
        required: ["code", "message"],
      },
    },
  },
  server: `fleetd/v1.0.0 flotillad/${version}`,
  reply: ({ status, error: { message, hint }, headers }) => {
    const text = hint === undefined ? message : `${message} (${hint})`;
    return fleetJson(status, { error: { code: status, message: text } }, headers);
  },
};

/** Number of items on a page; fleet's token_limit. */
const PAGE_LENGTH = 100;
const TOKEN_BYTES = 4;

/** The page of `all` that `tokens` ask for, and the token of the next page. Throws "page-token-invalid". */
function pageOf<T>(
  all: readonly T[],
  tokens: readonly string[],
): { readonly items: readonly T[]; readonly nextPageToken?: string } {
  if (tokens.length > 1) throw invalid("too many values for page token");

  const page = tokens[0] === undefined ? 1 : readToken(tokens[0]);
  const end = page * PAGE_LENGTH;
  const items = all.slice(end - PAGE_LENGTH, end);
  return end < all.length ? { items, nextPageToken: writeToken(page + 1) } : { items };
}

/** fleet's page token: the length of a page and its number from 1, both as 16 bits little-endian, in base64 for URLs. */
function writeToken(page: number): string {
  const bytes = Buffer.alloc(TOKEN_BYTES);
  bytes.writeUInt16LE(PAGE_LENGTH, 0);
  bytes.writeUInt16LE(page, 2);
  return bytes.toString("base64url").padEnd(8, "=");
}

function readToken(token: string): number {
  const odd = /[^A-Za-z0-9_-]/.exec(token.replace(/(?<!=)=+$/, ""));
  if (odd || token.length % 4 !== 0) {
    throw invalid(`illegal base64 data at input byte ${odd?.index ?? Math.floor(token.length / 4) * 4}`);
  }

  const bytes = Buffer.from(token, "base64url");
  if (bytes.length !== TOKEN_BYTES) throw invalid(`a page token must have ${TOKEN_BYTES} bytes`);
  if (bytes.readUInt16LE(0) !== PAGE_LENGTH) throw invalid(`token limit must be ${PAGE_LENGTH}`);

  const page = bytes.readUInt16LE(2);
  if (page === 0) throw invalid("token page must be greater than zero");
  return page;
}

const invalid = (message: string) =>
  new FlotillaError("page-token-invalid", message, {
    hint: "use nextPageToken of the previous page, unchanged",
  });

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
      const changes = readPatch(await parseJson(request.raw, "unable to decode body"));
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
