// The path of one HTTP request through a member: find its route, identify the caller, check the caller's role, and run
// the route's handler. Most routes need the leader, so any other member forwards the request. A change carries an
// idempotency key, which lets a client repeat it after a lost answer. Start at `createRequestHandler`; route.ts shows
// how a route is declared.

import { createHash } from "node:crypto";
import type { IncomingMessage, ServerResponse } from "node:http";
import type { Socket } from "node:net";
import { networkInterfaces } from "node:os";
import { z } from "zod";
import type { TokenRecord } from "../../core/cluster/credentials.ts";
import type { ClusterState } from "../../core/cluster/state.ts";
import { hooksOf } from "../../core/feature.ts";
import { type Clock, systemClock } from "../../util/clock.ts";
import { FlotillaError } from "../../util/error.ts";
import type { Log } from "../../util/log.ts";
import { version } from "../../util/version.ts";
import { idempotencyKey } from "../contract/common.ts";
import { expiryWarning } from "../contract/expiry.ts";
import type { Dialect } from "../hooks.ts";
import { confirmed, type Leading } from "../routes/leading.ts";
import { viewError } from "../views/error.ts";
import { BODY_BYTES_MAX, parseJson, readBody, validate } from "./body.ts";
import { type BodyShare, createBodyBudget } from "./body-budget.ts";
import { type Caller, callerOf, type Entrance, expectRole, forwardedRoleOf, type Rate } from "./caller.ts";
import { dialectOf, explain, Refusal } from "./explain.ts";
import { type Call, createRouter, type Found, json, Reply, type Route, sendReply } from "./route.ts";

/**
 * Ties each key to the request that it came with. A key that comes back with another request is a mistake, which the answer to
 * the first request would hide.
 */
export function createKeyRing() {
  const underWay = new Map<string, string>();
  return {
    /**
     * Runs a change under its key and a hash of the request: answers are stored under both, and `answers` are those of earlier
     * changes. Throws "key-reused".
     */
    use: async <T>(
      given: { readonly key: string; readonly method: string; readonly url: string; readonly body: Buffer },
      answers: ReadonlyMap<string, unknown>,
      run: (key: string) => Promise<T>,
    ): Promise<T> => {
      const { key } = given;
      const hash = createHash("sha256").update(`${given.method} ${given.url}\n`).update(given.body);
      const keyAndHash = `${key} ${hash.digest("hex").slice(0, 32)}`;

      // One change may have several answers, such as "KEY HASH/orphans".
      const isOther = (other: string) => !other.startsWith(keyAndHash) && other.startsWith(`${key} `);
      const first = underWay.get(key);
      if ((first !== undefined && first !== keyAndHash) || [...answers.keys()].some(isOther)) {
        throw new FlotillaError(
          "key-reused",
          "this Idempotency-Key was already used for a different request",
          {
            hint: "use a new UUID for every change, and reuse it only to retry that change",
          },
        );
      }

      underWay.set(key, keyAndHash);
      try {
        return await run(keyAndHash);
      } finally {
        underWay.delete(key);
      }
    },
  };
}

/** How often open requests are checked for whether their callers still have access, in milliseconds. */
const RECHECK_MS = 10_000;

/** How long a request waits for a leader before it is refused, in milliseconds. */
const LEADER_WAIT_MS = 3_000;

/** The idle time before TCP probes the client of a change, in milliseconds. Node gives up after ten probes, one per second. */
const KEEPALIVE_MS = 5_000;

/** What the API needs of the member that it runs in. */
export interface ApiMember {
  /** Undefined unless this member is the leader. */
  leading(): Leading | undefined;
  /** Forwards a request to the leader, with the sender's `forwardedRoleOf`. False: no leader could be reached. */
  forward(
    request: IncomingMessage,
    body: Buffer,
    response: ServerResponse,
    forwardedRole: string,
  ): Promise<boolean>;
  /** Resolves once there is a leader, or after `limitMs`. */
  untilLeader(limitMs: number): Promise<void>;
  /** When this member's certificate expires, in milliseconds since the epoch. */
  certificateEndsMs?(): number | null;
  /** The bearer tokens that this member knows of. */
  tokens(): Iterable<TokenRecord>;
  /** Answers of earlier changes by their keys, and the machines, whose names errors show. */
  changes(): Pick<ClusterState, "answers" | "machines">;
  /** Counts an answer by the pattern of its route. */
  answered(method: string, route: string, status: number, ms: number): void;
  /** Counts a client's request, and throws when there are too many. */
  readonly rate: Rate;
  readonly clock: Pick<Clock, "wall" | "now">;
  readonly log: Log;
}

const errorReply: Dialect["reply"] = ({ status, error, headers }) => json(status, { error }, headers);

function replyToError(member: ApiMember, error: unknown, dialect: Dialect | undefined): Reply {
  if (!(error instanceof FlotillaError) && !(error instanceof z.ZodError)) {
    member.log("error", `API: ${error instanceof Error ? (error.stack ?? error.message) : String(error)}`);
  }

  return (dialect?.reply ?? errorReply)(explain(error, member.changes().machines));
}

/** Answers HTTP requests. A member that does not lead forwards them to the leader. */
export function createRequestHandler(
  member: ApiMember,
  routes: readonly Route[],
  staleRoutes: readonly Route[] = [],
) {
  const find = createRouter(routes);
  const findStale = createRouter(staleRoutes);
  const keys = createKeyRing();
  const openRequests = monitorAccess();
  const budget = createBodyBudget(systemClock);

  /** The route under which an answer is counted: there are few routes, whatever clients send. */
  const counted = new WeakMap<ServerResponse, Route>();

  /** Undefined: the leader has answered, or the client has disconnected. */
  const answer = async (
    request: IncomingMessage,
    response: ServerResponse,
    entrance: Entrance,
    shareOf: (caller: string) => BodyShare,
  ): Promise<Reply | undefined> => {
    const url = urlOf(request);
    const isStale = url.searchParams.get("stale") === "1";
    const found = (isStale ? findStale : find)(request.method ?? "GET", url.pathname);
    const caller = (isOpen(found) ? anonymousCaller : admit)(member, request, entrance);

    if (isStale && found.kind !== "route") throw staleUnsupported();

    const { route, captured } = expectRoute(found, request, url);
    counted.set(response, route);
    expectAccess(caller, route);

    // Read the body before forwarding, so that the request can be sent again to the next leader, which knows it by its key.
    const bytesMax = route.method === "GET" ? 0 : BODY_BYTES_MAX;
    const raw = await readBody(request, bytesMax, (bytes, total) => shareOf(caller.name).grow(bytes, total));
    if (route.isKeyless) request.headers["idempotency-key"] ??= crypto.randomUUID();
    if (route.method !== "GET" && !(await isStillConnected(request))) return undefined;

    let leading = member.leading();
    if (route.isLocal !== true && !leading) {
      if (await member.forward(request, raw, response, forwardedRoleOf(caller))) return undefined;

      // The client has disconnected. If the request were sent again, nothing would cancel it.
      if (response.destroyed) return undefined;

      await member.untilLeader(LEADER_WAIT_MS);
      if (response.destroyed) return undefined;

      leading = member.leading();
      if (!leading && (await member.forward(request, raw, response, forwardedRoleOf(caller)))) {
        return undefined;
      }

      if (!leading) throw noLeader(member);
    }

    if (leading && route.method === "GET" && !route.isLocal && !route.isUnconfirmed) await confirmed(leading);

    const call = {
      leading: leading as Leading,
      path: captured,
      query: route.query.parse(Object.fromEntries(url.searchParams)),
      body: route.body && validate(route.body, await parseJson(raw)),
      request: {
        headers: request.headers,
        contentTypes: request.headersDistinct["content-type"] ?? [],
        search: url.searchParams,
        raw,
      },
      role: caller.role,
      isAnybody: caller.isAnybody === true,
    };

    const recheck = () =>
      expectRole(callerOf(request, entrance, member.tokens(), member.clock.wall()), route.role);

    if (!route.isOpen && !response.destroyed) openRequests.set(response, recheck);
    const given = { key: keyOf(route, request), method: route.method, url: request.url ?? "", body: raw };
    const run = (key: string): Promise<unknown> => handle(route, { ...call, key }, response);

    const change = (key: string): Promise<unknown> =>
      leading ? serveChange({ ...call, key }, goneSignal(response), () => run(key)) : run(key);

    const result = given.key === "" ? await run("") : await keys.use(given, member.changes().answers, change);
    return result instanceof Reply ? result : json(200, result);
  };

  const serve = async (
    request: IncomingMessage,
    response: ServerResponse,
    entrance: Entrance,
  ): Promise<void> => {
    const dialect = dialectOf(request.url ?? "");
    response.setHeader("Server", dialect?.server ?? `flotillad/${version}`);

    const beganMs = member.clock.now();
    response.once("close", () => {
      openRequests.delete(response);
      const { method, path } = counted.get(response) ?? { method: "other", path: "none" };
      member.answered(method, path, response.statusCode, member.clock.now() - beganMs);
    });

    const { socket } = request;
    let share: BodyShare | undefined;

    try {
      const reply = await answer(request, response, entrance, (caller) => (share ??= budget(caller)));
      if (reply) await sendReply(response, reply);
    } catch (error) {
      const reply = replyToError(member, error, dialect);
      if (response.headersSent) response.destroy();
      else await sendReply(response, reply);
    } finally {
      if (share) whenSent(response, socket, share.free);
    }
  };

  return (request: IncomingMessage, response: ServerResponse, entrance: Entrance): void =>
    void serve(request, response, entrance);
}

/** A response that is queued behind another one on its connection does not report the end of that connection. */
function whenSent(response: ServerResponse, socket: Socket, listener: () => void): void {
  const end = (): void => {
    response.off("close", end);
    socket.off("close", end);
    listener();
  };

  response.on("close", end);
  socket.on("close", end);
  if (response.destroyed || socket.destroyed) end();
}

function serveChange(
  call: Pick<Call, "leading" | "request" | "key">,
  signal: AbortSignal,
  work: () => Promise<unknown>,
): Promise<unknown> {
  const feature = hooksOf("routes").find(({ aroundChange }) => aroundChange);
  return call.leading.leader.clients.serve(
    call.key,
    signal,
    () => feature?.aroundChange?.(call, work) ?? work(),
  );
}

async function handle(
  route: Route,
  call: Omit<Parameters<Route["handle"]>[0], "signal">,
  response: ServerResponse,
): Promise<unknown> {
  let signal: AbortSignal | undefined;
  try {
    return await route.handle({
      ...call,
      get signal() {
        return (signal ??= goneSignal(response));
      },
    });
  } catch (error) {
    throw route.isLocal ? error : viewError(call.leading.leader.view, error, call.path, call.body);
  }
}

/** Returns a map for open requests, each with a check that throws once its caller has lost access. Such a request is ended. */
function monitorAccess(): Map<ServerResponse, () => void> {
  const openRequests = new Map<ServerResponse, () => void>();
  setInterval(() => {
    for (const [response, recheck] of openRequests) {
      try {
        recheck();
      } catch {
        response.destroy();
      }
    }
  }, RECHECK_MS).unref();

  return openRequests;
}

/** Finds the caller, and counts the request. A caller without valid credentials is counted by its address. */
function admit(
  member: Pick<ApiMember, "tokens" | "rate" | "clock">,
  request: IncomingMessage,
  entrance: Entrance,
): Caller {
  try {
    const caller = callerOf(request, entrance, member.tokens(), member.clock.wall());
    if (caller.isCounted) member.rate(caller.name);
    return caller;
  } catch (error) {
    if (error instanceof Refusal && error.code !== "rate-limited") anonymousCaller(member, request, entrance);
    throw error;
  }
}

function expectAccess(caller: Caller, { role, method }: Route): void {
  expectRole(caller, role);

  // Even a check that changes nothing would reveal whether a guess at a hidden value is right.
  if (caller.isAnybody && method !== "GET") {
    throw new FlotillaError("forbidden", "permission denied: a token or a certificate is required");
  }
}

const isOpen = (found: Found): boolean => found.kind === "route" && found.route.isOpen === true;

/** Counts a request by its address, and asks for no credentials. */
function anonymousCaller(
  member: Pick<ApiMember, "rate">,
  { socket }: IncomingMessage,
  entrance: Entrance,
): Caller {
  const name = `the unauthenticated client at ${socket.remoteAddress}`;
  const isCounted = entrance !== "socket";
  if (isCounted) member.rate(name);
  return { name, role: "read", isCounted, isAnybody: true };
}

function urlOf({ url = "/" }: IncomingMessage): URL {
  if (URL.canParse(url, "http://flotilla")) return new URL(url, "http://flotilla");
  throw new FlotillaError("request-malformed", `invalid URL: ${url}`);
}

function expectRoute(found: Found, { method }: IncomingMessage, { pathname }: URL) {
  if (found.kind === "route") return found;
  if (found.kind === "nothing") {
    throw new FlotillaError("not-found", `no such resource: ${method} ${pathname}`, {
      hint: "GET /v1/docs lists all resources",
    });
  }

  const methods = found.methods.join(", ").replace(/, ([A-Z]+)$/, " and $1");
  throw new FlotillaError("method-not-allowed", `only ${methods} supported against this resource`);
}

const staleUnsupported = () =>
  new FlotillaError("stale-unsupported", "only the leader can answer this request", {
    hint: "stale=1 is supported only for GET /v1/units and GET /v1/machines",
  });

function adviseOnMesh({ machines }: Pick<ClusterState, "machines">): string {
  const addresses = [...machines.values()].filter(({ mesh }) => mesh).map(({ address }) => address);
  if (addresses.length === 0) return "";

  const isUp = Object.values(networkInterfaces())
    .flat()
    .some((own) => own && addresses.includes(own.address));
  const cause = isUp
    ? "the mesh may be broken, or a public_address may have changed"
    : "the mesh is down on this member";
  return `${cause}; flotillactl bootstrap cluster.toml starts flotilla-mesh.service and tests its links. Otherwise, `;
}

function noLeader({ certificateEndsMs, clock, changes }: ApiMember): FlotillaError {
  const endsMs = certificateEndsMs?.() ?? null;

  // There may well be a leader, which refuses new connections from this member. A rescue would be the wrong advice.
  if (endsMs !== null && endsMs <= clock.wall()) {
    return new FlotillaError(
      "no-leader",
      `cannot reach a leader: ${expiryWarning("the certificate of this member", endsMs, clock.wall())}`,
    );
  }

  return new FlotillaError("no-leader", "the cluster has no leader", {
    hint: `${adviseOnMesh(changes())}this member may only be cut off from the others, so ask them too. Quorum requires a majority of the members to be up and connected; run systemctl status flotillad on each member. Until then, a machine that has rebooted starts nothing. If the majority is lost, for good or for longer than you can wait, make sure that those machines are off, delete them from cluster.toml, and run: flotillactl bootstrap cluster.toml --rescue; they can rejoin later`,
  });
}

/**
 * Aborted when the client has gone before its answer was sent. It is made only for routes that use it, and aborted only in this
 * case: both cost more than a short read does.
 */
function goneSignal(response: ServerResponse): AbortSignal {
  const over = new AbortController();
  if (response.destroyed) over.abort();

  response.on("close", () => {
    if (!response.writableFinished) over.abort();
  });
  return over.signal;
}

/** Whether the client of a change is still there. From now on, its connection also closes if its host stops responding. */
async function isStillConnected({ socket }: IncomingMessage): Promise<boolean> {
  socket.setKeepAlive(true, KEEPALIVE_MS);

  // After a stall of this member, the end of an abandoned connection is read one turn of the event loop after its request.
  for (let turn = 0; turn < 2; turn++) await new Promise(setImmediate);
  return !socket.readableEnded && !socket.destroyed;
}

function keyOf({ method }: Route, { headers }: IncomingMessage): string {
  if (method === "GET") return "";

  const key = idempotencyKey.safeParse(headers["idempotency-key"]);
  if (key.success) return key.data;

  throw new FlotillaError(
    "key-missing",
    "a request that changes state requires an Idempotency-Key header with a UUID",
  );
}
