// Sends the client's HTTP requests, and rides out an election or the restart of a member. A request that fails for such
// a reason is repeated, on another member if there is one. Each change carries an idempotency key, so a repetition
// cannot apply it twice. Start at `createSender`; client.ts adds the typed calls.

import type * as http from "node:http";
import { isIP } from "node:net";
import type { Duplex } from "node:stream";
import { builtin } from "../../util/builtin.ts";
import { type Clock, sleep } from "../../util/clock.ts";
import { FlotillaError, hasCode } from "../../util/error.ts";
import type { Stale } from "../contract/common.ts";
import { refusal, unreachable } from "./connection-errors.ts";
import { type Endpoint, formatEndpoint } from "./endpoint.ts";
import { createFailover, type Liveness } from "./failover.ts";

export interface ClientOptions {
  readonly endpoint: Endpoint;
  /** Other members of the same cluster, asked in turn when the one before is lost or has no leader. */
  readonly others?: readonly Endpoint[];
  readonly clock: Clock;
  /**
   * Time limit for the connection and for the answer, in milliseconds. Otherwise a request has 5 s to connect, and 30 s for the
   * answer.
   */
  readonly limitMs?: number | undefined;
  /** How long a request is sent again after a lost connection or without a leader, in milliseconds; otherwise 6 s. */
  readonly retryForMs?: number | undefined;
  /** Replaces `retryForMs` once a leader has answered, because a command that gives up then leaves its work half done. */
  readonly resumeForMs?: number | undefined;
  /** A bearer token that is sent with every request. */
  readonly token?: string | undefined;
  /** Further headers of every request. */
  readonly headers?: Readonly<Record<string, string>>;
  /** Opens the connections, if they are not direct. */
  readonly dial?: Dial | undefined;
  /** If set, reads are answered without a quorum, and this callback receives the age of each answer. */
  readonly onStale?: ((stale: Stale) => void) | undefined;
  /** Gets a line for every request and for every answer. */
  readonly trace?: (line: string) => void;
  /** Aborts all requests, which then reject with code `interrupted`. */
  readonly signal?: AbortSignal;
}

/** A connection to an endpoint, as the socket of a request. */
export type Dial = (endpoint: Endpoint) => Promise<Duplex>;

export interface Call {
  readonly method: "GET" | "POST" | "DELETE";
  readonly path: string;
  /** Sent as JSON, unless it is a Buffer. */
  readonly body?: unknown;
  /** How long the server may wait on purpose before it answers, for example in a long poll. */
  readonly serverWaitMs?: number;
  /** The idempotency key, if the caller repeats the request itself. */
  readonly key?: string;
  /** The Prefer header. */
  readonly prefer?: "respond-async" | "cancel";
  /** Gets the body in pieces, which are then not collected. */
  readonly onChunk?: (chunk: string) => void;
  /** The pieces are not text: each character stands for one byte. */
  readonly isBinary?: true;
}

/** Enough for an election and a restart. */
const defaultRetryForMs = 6_000;
const firstRetryDelayMs = 50;
const maxRetryDelayMs = 1000;
const connectTimeoutMs = 5000;
const slowConnectTimeoutMs = 10_000;

/** Time limit to connect if another member can be asked instead. */
const failoverTimeoutMs = 2500;

/** Long enough for a probe or a status, which use an SSH connection that may be slow. */
const answerTimeoutMs = 30_000;
const slowChangeMs = 150_000;

/** A member answers a probe by itself, without the leader. */
const probePath = "/v1/version";
const probeTimeoutMs = 4000;
const maxAnswerChars = 64 * 1024 * 1024;

/** Sends single requests, with their timeouts. */
function createRequester(options: ClientOptions) {
  let limitMs = options.limitMs ?? (options.others?.length ? failoverTimeoutMs : connectTimeoutMs);
  const answerMs = options.limitMs ?? answerTimeoutMs;
  const trace = options.trace ?? (() => {});
  let wasReached = false;

  async function attempt(
    endpoint: Endpoint,
    call: Call,
    key?: string,
    cancel?: AbortSignal,
  ): Promise<string> {
    const beganMs = options.clock.now();
    trace(`${call.method} ${formatEndpoint(endpoint)}${call.path}`);

    const request = await open(endpoint, call, key, options);
    return new Promise((resolve, reject) => {
      let isConnected = false;
      const connecting = setTimeout(() => request.destroy(connectTimeout(limitMs)), limitMs);

      const fail = (error: Error) => {
        clearTimeout(connecting);
        reject(unreachable(error, endpoint, isConnected, options.signal));
      };

      request.on("socket", (socket) => {
        const connected = () => {
          isConnected = true;
          wasReached = true;
          clearTimeout(connecting);
        };

        // The kernel accepts connections for a member that is too busy for the handshake.
        if (socket.connecting) {
          socket.once("connect", () => {
            wasReached = true;
          });
        }

        // A tunnel's stream exists before the far host has connected, so only the handshake shows that the member is there.
        if (socket.connecting || (options.dial && endpoint.kind === "https")) {
          socket.once(endpoint.kind === "https" ? "secureConnect" : "connect", connected);
        } else {
          connected();
        }
      });

      request.on("error", fail);
      const abandon = () => request.destroy(new Error("the member is not responding, or has lost quorum"));
      if (cancel?.aborted) return void abandon();

      cancel?.addEventListener("abort", abandon);
      request.on("close", () => cancel?.removeEventListener("abort", abandon));

      request.on("response", (response) => {
        trace(`${response.statusCode} after ${Math.round(options.clock.now() - beganMs)} ms: ${call.path}`);
        collect(response, call, resolve, reject, fail);
      });

      if (call.onChunk === undefined) {
        request.setTimeout(
          answerMs + (call.serverWaitMs ?? 0),
          () => void endOverdue(request, endpoint, call),
        );
      }

      request.end(
        call.body === undefined || Buffer.isBuffer(call.body) ? call.body : JSON.stringify(call.body),
      );
    });
  }

  /** A change gets more time while its member is alive, because a repetition would add to the work that delays it. */
  async function endOverdue(request: http.ClientRequest, endpoint: Endpoint, call: Call): Promise<void> {
    const closed = new AbortController();
    request.once("close", () => closed.abort());

    const mayWait = call.method !== "GET" && options.limitMs === undefined;
    const extraMs = mayWait && (await probe(endpoint, closed.signal)) === "up" ? slowChangeMs : 0;
    if (closed.signal.aborted) return;

    request.once(
      "close",
      options.clock.after(extraMs, () => request.destroy(answerTimeout(answerMs + extraMs))),
    );
  }

  async function probe(endpoint: Endpoint, signal: AbortSignal): Promise<Liveness> {
    // A unix socket closes when its member exits, and through a tunnel each probe would start a process there.
    if (endpoint.kind === "unix") return "up";

    const over = new AbortController();
    const abort = (): void => over.abort();
    const cancel = options.clock.after(options.limitMs ?? probeTimeoutMs, abort);
    signal.addEventListener("abort", abort);

    try {
      const answer = await attempt(endpoint, { method: "GET", path: probePath }, undefined, over.signal);
      return JSON.parse(answer).leader === undefined ? "leaderless" : "up";
    } catch (error) {
      // A refusal, for example by the rate limit, also comes from a running member.
      return isTransient(error, true) ? "down" : "up";
    } finally {
      cancel();
      signal.removeEventListener("abort", abort);
    }
  }

  const allowSlowConnections = (): void => {
    limitMs = options.limitMs ?? slowConnectTimeoutMs;
  };

  return { attempt, probe, allowSlowConnections, wasReached: () => wasReached };
}

/** Sends requests to the first endpoint that answers. `send` repeats a request after a transient error; `stream` sends it once. */
export function createSender(options: ClientOptions) {
  const endpoints = [options.endpoint, ...(options.others ?? [])] as const;
  const { attempt, probe, allowSlowConnections, wasReached } = createRequester(options);
  const failover = createFailover(endpoints, options.clock, probe);
  let retryForMs = options.retryForMs ?? Math.min(defaultRetryForMs, options.limitMs ?? defaultRetryForMs);

  async function send(call: Call): Promise<string> {
    const key = call.method === "GET" ? undefined : (call.key ?? crypto.randomUUID());

    // The answer to a concurrent request does not mean that the command has begun its work.
    const patienceMs = retryForMs;
    let failingSinceMs: number | undefined;
    let delayMs = firstRetryDelayMs;
    let answered: unknown;
    const untrusted = new Set<Endpoint>();

    for (let left = endpoints.length - 1; ; left--) {
      const endpoint = failover.current();
      const beganMs = options.clock.now();
      try {
        const answer = await attempt(endpoint, call, key);
        if (call.path !== probePath) retryForMs = options.resumeForMs ?? retryForMs;
        return answer;
      } catch (error) {
        const nowMs = options.clock.now();
        const isSilent = hasCode(error, "endpoint-unreachable");

        // The time for which a leader has kept a long poll open is not part of the outage.
        const wasLongPoll = call.method === "GET" && call.serverWaitMs && nowMs - beganMs > defaultRetryForMs;
        if (wasLongPoll && !isSilent) failingSinceMs = nowMs;
        failingSinceMs ??= isSilent ? beganMs : nowMs;

        const isLate = nowMs + delayMs > failingSinceMs + patienceMs;

        // No member has answered in time, so they may be slow rather than down.
        if (isSilent && left <= 0 && !answered) allowSlowConnections();

        // An answer, such as that there is no leader, says more than an endpoint that cannot be reached.
        const isUntrusted = hasCode(error, "endpoint-untrusted");
        if (isUntrusted) {
          untrusted.add(endpoint);
          answered ??= error;
        } else if (!isSilent) {
          answered = error;
        }

        const canRetry = isUntrusted
          ? untrusted.size < endpoints.length
          : isTransient(error, wasReached() || left > 0);
        if (!canRetry || (isLate && left <= 0)) throw answered ?? error;
        failover.leave(endpoint);
      }

      await sleep(options.clock, delayMs);
      delayMs = Math.min(2 * delayMs, maxRetryDelayMs);
    }
  }

  /** After a failure the next stream uses another member. */
  async function stream(call: Call): Promise<void> {
    const endpoint = failover.current();
    const lost = new AbortController();
    const stop = failover.monitor(endpoint, () => lost.abort());

    try {
      await attempt(endpoint, call, undefined, lost.signal);
    } catch (error) {
      if (isTransient(error, true)) failover.leave(endpoint);
      throw error;
    } finally {
      stop();
    }
  }

  return { send, stream, failover };
}

/**
 * Errors that end with an election, a leadership transfer, a restart or a peak of load. A change can safely be retried after them:
 * either it was not accepted, or its idempotency key identifies it.
 */
const transientCodes =
  /^(not-leader|no-leader|leadership-lost|proposal-refused|member-closed|member-busy|endpoint-lost|request-timeout)$/;

/** Whether another try may succeed. A server that was never reached is not retried. */
export function isTransient(error: unknown, wasReached: boolean): boolean {
  if (!(error instanceof FlotillaError)) return false;
  return transientCodes.test(error.code) || (error.code === "endpoint-unreachable" && wasReached);
}

function open(
  endpoint: Endpoint,
  { method, path, body, prefer }: Call,
  key: string | undefined,
  options: ClientOptions,
) {
  const headers = {
    ...options.headers,
    ...(body === undefined
      ? {}
      : { "content-type": `application/${Buffer.isBuffer(body) ? "octet-stream" : "json"}` }),
    ...(key === undefined ? {} : { "idempotency-key": key }),
    ...(prefer === undefined ? {} : { prefer }),
    ...(options.token === undefined ? {} : { authorization: `Bearer ${options.token}` }),
  };

  return openRequest(endpoint, { method, path, headers }, options);
}

/** Begins a request, whose body is still to be written. */
export async function openRequest(
  endpoint: Endpoint,
  head: Pick<http.RequestOptions, "method" | "path" | "headers">,
  { signal, dial }: Pick<ClientOptions, "signal" | "dial">,
): Promise<http.ClientRequest> {
  // Loaded with the first request: help and completion need none, and start faster.
  const http = builtin("node:http");
  const stream = await dial?.(endpoint);
  const common = {
    ...head,
    ...(signal === undefined ? {} : { signal }),
    ...(stream === undefined ? {} : { createConnection: () => stream }),
  };

  switch (endpoint.kind) {
    case "unix":
      return http.request({ ...common, socketPath: endpoint.path });
    case "http":
      return http.request({ ...common, host: endpoint.host, port: endpoint.port });
    case "https":
      return openTls(endpoint, common, stream, signal);
  }
}

/** Loads TLS only for https, so that the unix socket answers sooner. */
function openTls(
  endpoint: Extract<Endpoint, { kind: "https" }>,
  common: http.RequestOptions,
  stream: Duplex | undefined,
  signal: AbortSignal | undefined,
) {
  const https = builtin("node:https");
  const tls = builtin("node:tls");
  const to = { ...endpoint.tls, host: endpoint.host, port: endpoint.port };
  try {
    if (stream === undefined) return https.request({ ...common, ...to });

    const servername = isIP(endpoint.host) === 0 ? endpoint.host : "";

    const createConnection = () =>
      tls.connect({ ...endpoint.tls, host: endpoint.host, servername, socket: stream });

    return https.request({ ...common, ...to, createConnection });
  } catch (cause) {
    // Node parses keys and certificates at once, and throws if they are wrong.
    throw unreachable(cause instanceof Error ? cause : new Error(String(cause)), endpoint, false, signal);
  }
}

function collect(
  response: http.IncomingMessage,
  call: Call,
  resolve: (text: string) => void,
  reject: (error: Error) => void,
  fail: (error: Error) => void,
): void {
  const isGood = (response.statusCode ?? 500) < 300;
  let text = "";
  response.setEncoding(isGood && call.isBinary ? "latin1" : "utf8");

  response.on("data", (chunk: string) => {
    if (isGood && call.onChunk !== undefined) return call.onChunk(chunk);

    text += chunk;
    if (text.length > maxAnswerChars) {
      response.destroy(new Error(`the response exceeds ${maxAnswerChars} characters`));
    }
  });

  response.on("error", fail);
  response.on("end", () => (isGood ? resolve(text) : reject(refusal(response.statusCode ?? 500, text))));
}

const timeout = (what: string) => Object.assign(new Error(what), { code: "ETIMEDOUT" });
const connectTimeout = (limitMs: number) => timeout(`connection timed out after ${limitMs / 1000} s`);
const answerTimeout = (limitMs: number) => timeout(`no response within ${limitMs / 1000} s`);
