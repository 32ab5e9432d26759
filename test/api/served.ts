import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import * as http from "node:http";
import * as https from "node:https";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { localRoutes, staleRoutes } from "../../src/api/routes/local.ts";
import type { MachineRequests } from "../../src/api/routes/machine-requests.ts";
import { createMetrics } from "../../src/api/routes/metrics.ts";
import type { PageFiles } from "../../src/api/routes/page.ts";
import type { Route } from "../../src/api/server/route.ts";
import { type ApiMember, createRequestHandler } from "../../src/api/server/server.ts";
import type { Enrolment } from "../../src/core/cluster/state.ts";
import { systemClock } from "../../src/util/clock.ts";
import type { Log } from "../../src/util/log.ts";
import { type Leading, leading } from "../core/leader/leading.ts";
import { routes } from "./leader-routes.ts";

export interface Answer {
  readonly status: number;
  readonly headers: http.IncomingHttpHeaders;
  readonly text: string;
  /** The text as JSON. */
  // biome-ignore lint/suspicious/noExplicitAny: tests look into answers of every shape
  readonly json: any;
}

export interface Asked {
  readonly body?: unknown;
  /** Sent as it is, instead of `body`. */
  readonly raw?: string | Buffer;
  readonly headers?: http.OutgoingHttpHeaders;
}

/** The API of a real leader without Raft, over real HTTP. */
export interface ServedCluster extends Leading {
  /** The unix socket. */
  readonly socket: string;
  readonly handle: ReturnType<typeof createRequestHandler>;
  readonly logged: string[];
  readonly routes: readonly Route[];
  /** A test may add those that it needs. */
  readonly machineRequests: MachineRequests;
  ask(method: string, path: string, asked?: Asked): Promise<Answer>;
  end(): Promise<void>;
}

export interface ServedOptions {
  readonly front?: Partial<ApiMember>;
  /** Whether stale reads find the leader's side here. */
  readonly isLeading?: boolean;
  readonly page?: PageFiles;
  readonly backup?: MachineRequests["backup"];
  readonly transfer?: MachineRequests["transfer"];
}

export async function served(
  machines: readonly (string | Enrolment)[],
  { front = {}, isLeading = true, page, backup, transfer }: ServedOptions = {},
): Promise<ServedCluster> {
  const cluster = await leading(...machines);
  const logged: string[] = [];

  const log: Log = (severity, message, fields) =>
    void logged.push(`${severity} ${message} ${JSON.stringify(fields ?? {})}`);

  const { leader, requests, consensus } = cluster;
  const machineRequests = { backup, transfer } as MachineRequests;
  const { replica } = cluster;
  const leadingNow = () => ({ leader, requests, consensus, machineRequests });
  const metrics = createMetrics({ consensus, replica, leading: leadingNow });

  const local = {
    consensus,
    replica,
    cluster: "test",
    clock: systemClock,
    leading: isLeading ? leadingNow : () => undefined,
    metrics,
    watchLeader: () => Promise.reject(new Error("no other member")),
    ...(page ? { page } : {}),
  };

  const all: readonly Route[] = [...routes, ...localRoutes(local, routes)];
  const handle = createRequestHandler(
    {
      log,
      leading: leadingNow,
      forward: async () => false,
      untilLeader: async () => {},
      tokens: () => cluster.replica.state.tokens.values(),
      rate: () => {},
      clock: { wall: () => 1_000, now: () => performance.now() },
      changes: () => cluster.replica.state,
      answered: metrics.answered,
      ...front,
    },
    all,
    staleRoutes(local),
  );

  const server = http.createServer((request, response) => handle(request, response, "socket"));
  const directory = mkdtempSync(join(tmpdir(), "flotilla-api-"));
  const socket = join(directory, "api.sock");
  await once(server.listen(socket), "listening");

  return {
    ...cluster,
    socket,
    handle,
    logged,
    routes: all,
    machineRequests,
    ask: (method, path, asked) => ask({ socketPath: socket }, method, path, asked),
    end: async () => {
      cluster.leader.end();
      server.closeAllConnections();
      server.close();
      rmSync(directory, { recursive: true });
    },
  };
}

/** A change gets a new idempotency key unless it is given one. */
export function ask(
  to: https.RequestOptions,
  method: string,
  path: string,
  asked: Asked = {},
): Promise<Answer> {
  const { body, raw = body === undefined ? undefined : JSON.stringify(body), headers = {} } = asked;
  return new Promise((resolve, reject) => {
    const { request: send } = to.socketPath === undefined ? https : http;
    const request = send({
      ...{ ...to, method, path, agent: false },
      headers: {
        ...(raw === undefined ? {} : { "Content-Type": "application/json" }),
        ...(method === "GET" ? {} : { "Idempotency-Key": crypto.randomUUID() }),
        ...headers,
      },
    });

    request.on("error", reject);
    request.on("response", (response) => {
      let text = "";
      response.setEncoding("utf8").on("data", (chunk) => (text += chunk));
      response.on("error", reject);

      response.on("end", () => {
        const { statusCode: status = 0, headers } = response;
        const isJson = headers["content-type"]?.startsWith("application/json") && text !== "";
        resolve({ status, headers, text, json: isJson ? JSON.parse(text) : undefined });
      });
    });

    request.end(raw);
  });
}
