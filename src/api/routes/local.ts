// Most requests are forwarded to the leader. The routes here are answered by whichever member receives them, so they
// keep working during an election: the version, the streams of events and changes, the metrics, and the reads with
// `stale=1`.

import type { Replica } from "../../core/cluster/apply.ts";
import { formats } from "../../core/format.ts";
import type { Consensus } from "../../core/raft/consensus.ts";
import { createView } from "../../core/schedule/view.ts";
import { parseUnit } from "../../core/unit/unit.ts";
import type { Clock } from "../../util/clock.ts";
import { version } from "../../util/version.ts";
import type { Stale } from "../contract/common.ts";
import { machinesAnswer, machinesQuery } from "../contract/machine.ts";
import { eventsQuery, openApiAnswer, peersAnswer, versionAnswer } from "../contract/member.ts";
import { unitsAnswer, unitsQuery } from "../contract/unit.ts";
import { watchMessage, watchQuery } from "../contract/watch.ts";
import { docsPage, openApi } from "../openapi.ts";
import { json, Reply, type Route, route } from "../server/route.ts";
import { viewAgreedMachine, viewMachine } from "../views/machine.ts";
import { textOf, viewAgreedUnit, viewUnit } from "../views/unit.ts";
import { createWatch, type WatchOptions } from "../watch.ts";
import { streamEvents } from "./event-stream.ts";
import type { Leading } from "./leading.ts";
import type { Metrics } from "./metrics.ts";
import { type PageFiles, pageRoutes } from "./page.ts";

/** What a member needs to answer by itself. */
export interface Local {
  readonly consensus: Consensus;
  readonly replica: Replica;
  readonly cluster: string;
  readonly clock: Clock;
  /** Undefined unless this member is the leader. */
  leading(): Leading | undefined;
  readonly metrics: Pick<Metrics, "text" | "contentType">;
  readonly watchLeader: WatchOptions["watchLeader"];
  /** Whether the member with this address accepts a connection. */
  reaches(address: string): Promise<boolean>;
  /** Defaults to the bundled web UI. */
  readonly page?: PageFiles;
}

/** The routes that every member answers by itself. Two of them describe `others` and these routes. */
export function localRoutes(local: Local, others: readonly Route[]): readonly Route[] {
  const own = [
    versionRoute(local),
    peersRoute(local),
    eventsRoute(local),
    watchRoute(local),
    metricsRoute(local),
  ];
  const routes = [...own, ...descriptions(() => all), ...pageRoutes(local.page)];
  const all: readonly Route[] = [...others, ...routes];
  return routes;
}

declare module "../hooks.ts" {
  interface RouteLists {
    readonly local: ReturnType<
      typeof versionRoute | typeof peersRoute | typeof eventsRoute | typeof watchRoute
    >[];
  }
}

const versionRoute = ({ consensus, replica, cluster }: Local) =>
  route("GET /v1/version", "read", {
    summary: "Get this member's ID and version, and the current leader",
    isLocal: true,
    answer: versionAnswer,
    handle: async () => {
      const { role, term, leader } = consensus.status();
      const me = consensus.members().find(({ id }) => id === consensus.id);
      const endsMs = me?.announced?.certificateEndsMs ?? null;

      return {
        version,
        cluster,
        member: consensus.id,
        role,
        term,
        formats: { ...formats, inForce: replica.state.format },
        certificateEnds: endsMs === null ? null : new Date(endsMs).toISOString(),
        ...(leader === undefined ? {} : { leader }),
      };
    },
  });

const peersRoute = ({ consensus, reaches }: Local) =>
  route("GET /v1/peers", "read", {
    summary: "Check which members accept a connection from this one; this needs no leader",
    isLocal: true,
    answer: peersAnswer,
    handle: async () => {
      const members = consensus.members().map(async ({ id, address }) => ({
        id,
        address,
        isReachable: id === consensus.id || (await reaches(address)),
      }));
      return { members: await Promise.all(members) };
    },
  });

/** Every member serves events, so that a change of leader does not end the stream. */
const eventsRoute = ({ consensus, replica, clock }: Local) =>
  route("GET /v1/events/stream", "read", {
    summary: "Stream events as server-sent events; resume with Last-Event-ID or `after`",
    isLocal: true,
    query: eventsQuery,
    answer: "event-stream",
    handle: ({ query, request, signal }) => {
      const given = request.headers["last-event-id"];
      const history = {
        state: replica.state,
        applied: () => consensus.status().applied,
        isCurrent: () => consensus.status().leader !== undefined,
        onChange: (listener: () => void) => replica.onChange(listener),
      };

      const after = typeof given === "string" && given !== "" ? given : query.after;
      return new Reply(200, streamEvents(history, { after, clock, signal }), streamHeaders);
    },
  });

const streamHeaders = { "Content-Type": "text/event-stream", "Cache-Control": "no-store" };

/** Every member shows the whole cluster, so that a change of leader does not end the stream. */
function watchRoute(local: Local) {
  const agreed = () => {
    const view = createView(local.replica.state, parseUnit);
    const { units, machines } = view.state;
    return {
      units: [...units.keys()].flatMap((name) => viewAgreedUnit(view, name) ?? []),
      machines: [...machines.values()].map((machine) => viewAgreedMachine(view, machine)),
    };
  };

  const watch = createWatch({ ...local, agreed });
  return route("GET /v1/watch", "read", {
    summary: "Stream the cluster state and its changes as server-sent events",
    isLocal: true,
    query: watchQuery,
    answer: "event-stream",
    message: watchMessage,
    handle: ({ query: { direct = false }, role, signal }) =>
      new Reply(200, watch.stream(direct, signal), { ...streamHeaders, "Flotilla-Role": role }),
  });
}

const metricsRoute = ({ metrics }: Local): Route =>
  route("GET /metrics", "read", {
    summary: "Get Prometheus metrics",
    isLocal: true,
    answer: "text",
    handle: async () => new Reply(200, await metrics.text(), { "Content-Type": metrics.contentType }),
  });

function descriptions(all: () => readonly Route[]): readonly Route[] {
  let document: unknown;
  let page: string | undefined;
  return [
    route("GET /v1/openapi.json", "read", {
      summary: "Get the OpenAPI 3.1 description of this API",
      isLocal: true,
      answer: openApiAnswer,
      handle: async () => json(200, (document ??= openApi(all()))),
    }),
    route("GET /v1/docs", "read", {
      summary: "Get the documentation of this API as HTML",
      isLocal: true,
      answer: "html",
      handle: async () =>
        new Reply(200, (page ??= docsPage(all())), {
          "Content-Type": "text/html; charset=utf-8",
          "Content-Security-Policy": "default-src 'none'; style-src 'unsafe-inline'",
        }),
    }),
  ];
}

/** Routes for requests with `stale=1`. Any member answers them, also without a quorum or a leader. */
export function staleRoutes(local: Local): readonly Route[] {
  const leaderHere = () => local.leading()?.leader;
  const viewNow = () => leaderHere()?.view ?? createView(local.replica.state, parseUnit);
  return [
    route("GET /v1/units", "read", {
      summary: "List all units or the named units, from this member's local state",
      isLocal: true,
      query: unitsQuery,
      answer: unitsAnswer,
      handle: async ({ query: { names, text: isTextAsked = false }, isAnybody }) => {
        const leader = leaderHere();
        const view = viewNow();
        const { units, placements } = view.state;
        const asked = names ?? [...new Set([...units.keys(), ...placements.keys()])].sort();

        const shown = asked.flatMap(
          (name) => (leader ? viewUnit(leader, name) : viewAgreedUnit(view, name)) ?? [],
        );

        const isWithText = isTextAsked && !isAnybody;
        return {
          revision: 0,
          stale: ageOf(local),
          units: isWithText ? shown.map((unit) => ({ ...unit, ...textOf(view, unit.name) })) : shown,
        };
      },
    }),
    route("GET /v1/machines", "read", {
      summary: "List machines from this member's local state",
      isLocal: true,
      query: machinesQuery,
      answer: machinesAnswer,
      handle: async () => {
        const leader = leaderHere();
        const view = viewNow();
        const records = [...view.state.machines.values()].sort((a, b) => (a.id < b.id ? -1 : 1));

        const machines = records.map((machine) =>
          leader ? viewMachine(leader, machine, null) : viewAgreedMachine(view, machine),
        );
        return { revision: 0, stale: ageOf(local), machines };
      },
    }),
  ];
}

function ageOf({ consensus, clock }: Pick<Local, "consensus" | "clock">): Stale {
  const atMs = consensus.currentAtMs();
  const ageMs = atMs === undefined ? null : Math.max(0, Math.round(clock.now() - atMs));
  const asOf = ageMs === null ? null : new Date(clock.wall() - ageMs).toISOString();
  return { member: consensus.id, asOf, ageMs };
}
