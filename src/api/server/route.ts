// Each endpoint of the API is declared once, with `route`: its method and path, the role that may call it, its schemas
// and its handler. This file has that declaration, the router that finds it for a request, and the replies that a
// handler can return. server.ts runs them.

import type { IncomingHttpHeaders, ServerResponse } from "node:http";
import { z } from "zod";
import type { Role } from "../../core/cluster/credentials.ts";
import { FlotillaError } from "../../util/error.ts";
import type { Leading } from "../routes/leading.ts";

export type Chunks = AsyncIterable<Buffer | string>;

/** An answer with a status or a format of its own. Anything else that a route returns is sent as JSON, with status 200. */
export class Reply {
  readonly status: number;
  readonly body: string | Buffer | Chunks;
  readonly headers: Readonly<Record<string, string>>;

  constructor(
    status: number,
    body: string | Buffer | Chunks = "",
    headers: Readonly<Record<string, string>> = {},
  ) {
    this.status = status;
    this.body = body;
    this.headers = headers;
  }
}

const isJson = { "Content-Type": "application/json" };

export const json = (status: number, value: unknown, headers: Readonly<Record<string, string>> = {}): Reply =>
  new Reply(status, `${JSON.stringify(value)}\n`, { ...isJson, ...headers });

/** A successful answer whose text is JSON already. */
export const jsonText = (text: string | Buffer): Reply => new Reply(200, text, isJson);

export const textStream = (chunks: Chunks): Reply =>
  new Reply(200, chunks, { "Content-Type": "text/plain; charset=utf-8" });

/** Resolves when the whole answer has been given to the connection, or the client has gone. */
export async function sendReply(response: ServerResponse, { status, body, headers }: Reply): Promise<void> {
  if (typeof body === "string" || Buffer.isBuffer(body)) {
    // An answer with status 204 has no body, and no Content-Length.
    const length = status === 204 ? {} : { "Content-Length": Buffer.byteLength(body) };
    response.writeHead(status, { ...headers, ...length });
    sendWhole(response, body);
    return;
  }

  // The status is sent with the first chunk: until then an error can still change it.
  for await (const chunk of body) {
    if (response.destroyed) return;
    if (!response.headersSent) response.writeHead(status, headers);
    if (!response.write(chunk)) await drained(response);
  }

  if (!response.headersSent) response.writeHead(status, headers);
  response.end();
}

/** Resolves when the client has taken what was written, or has gone. */
function drained(response: ServerResponse): Promise<void> {
  return new Promise((resolve) => {
    const end = () => {
      response.off("drain", end).off("close", end);
      resolve();
    };

    response.on("drain", end).on("close", end);
  });
}

/** A client that reads nothing of its answer for this time is disconnected, in milliseconds. */
const STALL_MS = 10_000;

/** Most bytes of answers that may wait for their clients. Beyond that, the answer that has waited longest is given up. */
const UNSENT_MAX = 64 * 2 ** 20;

/** Longest answer that fits into the kernel's buffers, and so does not wait, in bytes. */
const SHORT_MAX = 64 * 1024;

const waiting = new Map<ServerResponse, number>();
let total = 0;

/** Sends a whole body, and limits the memory that is used for clients that do not read. */
export function sendWhole(response: ServerResponse, body: string | Buffer): void {
  const bytes = Buffer.byteLength(body);
  if (bytes > SHORT_MAX) {
    response.setTimeout(STALL_MS, () => response.destroy());
    waiting.set(response, bytes);
    total += bytes;
    response.once("close", () => forget(response));

    for (const longest of waiting.keys()) {
      if (total <= UNSENT_MAX || longest === response) break;
      forget(longest);
      longest.destroy();
    }
  }

  response.end(body);
}

function forget(response: ServerResponse): void {
  total -= waiting.get(response) ?? 0;
  waiting.delete(response);
}

export type Method = "GET" | "POST" | "PUT" | "PATCH" | "DELETE";

/** One request, as the route's schemas read it. */
export interface Call<Query = unknown, Body = unknown, Names extends string = string> {
  readonly leading: Leading;
  /** The values of `:names` in the route's path. */
  readonly path: Readonly<Record<Names, string>>;
  readonly query: Query;
  readonly body: Body;
  /** The request as it came, for routes that have no schema for it. */
  readonly request: {
    readonly headers: IncomingHttpHeaders;
    /** Each Content-Type header that was sent. */
    readonly contentTypes: readonly string[];
    readonly search: URLSearchParams;
    readonly raw: Buffer;
  };
  /** The client's idempotency key; empty for a GET. */
  readonly key: string;
  /** The caller's role. It includes the role that the route needs. */
  readonly role: Role;
  /** The caller has no credentials, and sees no secrets of units. */
  readonly isAnybody: boolean;
  /** Aborted when the client has gone. */
  readonly signal: AbortSignal;
}

interface Described {
  /** What it does, in a few words, for /v1/docs. */
  readonly summary: string;
  /** Answered by any member, leader or not. */
  readonly isLocal?: true;
  /** A GET that is answered without confirming leadership. Any other GET sees all changes acknowledged before it. */
  readonly isUnconfirmed?: true;
  /** Answered without credentials, because it reveals nothing about the cluster. */
  readonly isOpen?: true;
  /** A change that needs no idempotency key from its client. */
  readonly isKeyless?: true;
  /** The schema of a successful answer, or a word for an answer that is not JSON. */
  readonly answer: z.ZodType | "text" | "event-stream" | "html" | "none";
  /** The schema of the answer 202, which a client gets only if it sends `Prefer: respond-async`. */
  readonly progress?: z.ZodType;
  /** The schema of the data in each message of an event stream. */
  readonly message?: z.ZodType;
}

export interface Route extends Described {
  readonly method: Method;
  /** `/v1/machines/:id` */
  readonly path: string;
  /** The lowest role that may use it. */
  readonly role: Role;
  readonly query: z.ZodType;
  /** Undefined: the route takes no body, or reads it without a schema. */
  readonly body: z.ZodType | undefined;
  /** Returns a value that is sent as JSON, or a whole `Reply`. */
  handle(call: Call): unknown;
}

const nothing = z.object({});

/** A route with the types that the client needs. */
export interface DeclaredRoute<Resource, Query, Body, Answer> extends Route {
  /** Exists only as a type. */
  readonly types?: { resource: Resource; query: Query; body: Body; answer: Answer };
}

/**
 * Declares an endpoint, such as `GET /v1/machines/:id`. The server checks requests with its schemas, and the OpenAPI document and
 * the client's types are derived from them. The handler gets the values that the schemas read from the request.
 */
export function route<
  Resource extends `${Method} ${string}`,
  Answer extends Described["answer"],
  Query extends z.ZodType = typeof nothing,
  Body extends z.ZodType = z.ZodUndefined,
>(
  resource: Resource,
  role: Role,
  more: Described & {
    readonly query?: Query;
    readonly body?: Body;
    readonly answer: Answer;
    handle(call: Call<z.output<Query>, z.output<Body>, NamesIn<Resource>>): Promise<unknown> | Reply;
  },
): NoInfer<DeclaredRoute<Resource, Query, Body, Answer>> {
  const [method, path] = resource.split(" ") as [Method, string];
  return { query: nothing, body: undefined, ...more, method, path, role };
}

/** The parameter names of a path: `id` for `/v1/machines/:id`. */
export type NamesIn<Path extends string> = Path extends `${string}:${infer Name}/${infer Rest}`
  ? Name | NamesIn<Rest>
  : Path extends `${string}:${infer Name}`
    ? Name
    : never;

export type Found =
  | {
      readonly kind: "route";
      readonly route: Route;
      readonly captured: Readonly<Record<string, string>>;
    }
  /** The resource exists, but not with this method. */
  | { readonly kind: "other-methods"; readonly methods: readonly Method[] }
  | { readonly kind: "nothing" };

/** Finds routes by method and path. Throws "path-malformed" for a path that is not percent-encoded UTF-8. */
export function createRouter(routes: readonly Route[]) {
  const byLength = new Map<number, { readonly route: Route; readonly pattern: readonly string[] }[]>();
  for (const route of routes) {
    const pattern = route.path.split("/");
    byLength.set(pattern.length, [...(byLength.get(pattern.length) ?? []), { route, pattern }]);
  }

  return (method: string, path: string): Found => {
    const parts = path.split("/");
    const methods: Method[] = [];
    for (const { route, pattern } of byLength.get(parts.length) ?? []) {
      if (!pattern.every((wanted, at) => wanted.startsWith(":") || wanted === parts[at])) continue;
      if (route.method === method) return { kind: "route", route, captured: capture(pattern, parts) };
      methods.push(route.method);
    }

    return methods.length > 0 ? { kind: "other-methods", methods } : { kind: "nothing" };
  };
}

function capture(pattern: readonly string[], parts: readonly string[]): Record<string, string> {
  const captured: Record<string, string> = {};
  try {
    for (const [at, wanted] of pattern.entries()) {
      if (wanted.startsWith(":")) captured[wanted.slice(1)] = decodeURIComponent(parts[at] ?? "");
    }
  } catch (cause) {
    throw new FlotillaError("path-malformed", "the path is not valid percent-encoded UTF-8", { cause });
  }

  return captured;
}
