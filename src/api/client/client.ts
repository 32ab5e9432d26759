// The typed client of the cluster's API, which flotillactl and bootstrap use. A call names its endpoint, such as `GET
// /v1/units`, and takes its types from the server's declaration of that route. sender.ts does the HTTP and the retries.
//
// Only the types of the routes are imported, because loading zod takes longer than a `list-units` request.

import type { z } from "zod";
import { FlotillaError } from "../../util/error.ts";
import type { DeepReadonly, Of, Stale } from "../contract/common.ts";
import { inParts, unitsInParts } from "../contract/parts.ts";
import type { RouteLists } from "../hooks.ts";
import type { NamesIn } from "../server/route.ts";
import { type Call, type ClientOptions, createSender } from "./sender.ts";
import { readCluster, type WatchedCluster } from "./watched-cluster.ts";

type Declared = NonNullable<RouteLists[keyof RouteLists][number]["types"]>;
type Endpoints = { [Each in Declared as Each["resource"]]: Each };

/** The method and path of an endpoint, as its route declares them: `DELETE /v1/rollouts/:name`. */
export type Resource = keyof Endpoints;

/** An endpoint that answers with JSON. */
export type JsonResource = Extract<Declared, { answer: z.ZodType }>["resource"];

export type BodyOf<R extends Resource> = DeepReadonly<z.input<Endpoints[R]["body"]>>;
export type AnswerOf<R extends Resource> = Of<Extract<Endpoints[R]["answer"], z.ZodType>>;

/** The values that the handler gets; a parameter with a default may be left out. */
type QueryValues<Input, Output> = {
  readonly [Name in keyof Input]: Readonly<Output[Name & keyof Output]> | Extract<Input[Name], undefined>;
};

type QueryOf<R extends Resource> = QueryValues<
  z.input<Endpoints[R]["query"]>,
  z.output<Endpoints[R]["query"]>
>;

type PathPart<R extends Resource> = [NamesIn<R>] extends [never]
  ? unknown
  : { readonly path: Readonly<Record<NamesIn<R>, string>> };

type QueryPart<R extends Resource> =
  Record<never, never> extends QueryOf<R> ? { readonly query?: QueryOf<R> } : { readonly query: QueryOf<R> };

type BodyPart<R extends Resource> =
  undefined extends BodyOf<R> ? { readonly body?: Buffer } : { readonly body: BodyOf<R> };

/** The parts of a request. Those that its route requires must be given. */
type Request<R extends Resource> = Pick<Call, "serverWaitMs" | "isBinary" | "key" | "prefer"> &
  PathPart<R> &
  QueryPart<R> &
  BodyPart<R>;

/** The request is optional if its route requires none of its parts. */
export type RequestArgument<R extends Resource> =
  Record<never, never> extends Request<R> ? [request?: Request<R>] : [request: Request<R>];

interface AnyRequest extends Pick<Call, "body" | "serverWaitMs" | "isBinary" | "key" | "prefer"> {
  readonly path?: Readonly<Record<string, string>>;
  readonly query?: object;
}

/** In the query, a boolean is written as 1 or 0, a list is joined by commas, and `undefined` is left out. */
function encodeCall(resource: Resource, { path = {}, query = {}, ...rest }: AnyRequest = {}): Call {
  const [method, pattern] = resource.split(" ") as [Call["method"], string];
  const filled = pattern.replace(/:(\w+)/g, (_, name: string) => encodeURIComponent(path[name] ?? ""));
  const search = new URLSearchParams();

  for (const [name, value] of Object.entries(query)) {
    if (value !== undefined) search.set(name, String(typeof value === "boolean" ? Number(value) : value));
  }

  return {
    method,
    path: search.size === 0 ? filled : `${filled}?${search}`,
    ...(method === "POST" && { body: {} }),
    ...rest,
  };
}

interface UnitsQuery {
  /** Left out: every unit of the cluster. */
  readonly names?: readonly string[];
  readonly text?: boolean;
  /** Answer when something changed after this revision, or after `waitSeconds`. */
  readonly after?: number | undefined;
  readonly waitSeconds?: number;
}

interface JournalQuery {
  readonly units: readonly string[];
  /** The id of one of their machines; left out: the first unit's. */
  readonly machine?: string;
  readonly lines: number;
  readonly output: string;
  readonly follow: boolean;
}

/**
 * Allows the leader 100 ms for each unit after the first, because it derives, checks and stores many units in small portions,
 * between its other work.
 */
export const serverWaitMsFor = (units: readonly unknown[]): number => 100 * (units.length - 1);

/** Node refuses request heads beyond 16 KiB. For longer lists of names the client asks for all units, and selects them itself. */
const maxNamesChars = 8 * 1024;

/** The cluster's API. `call` and `stream` reach every endpoint; the other methods add logic to one of them. */
export type Client = ReturnType<typeof clientOver>;

/**
 * Does not connect yet: the first request does. Every method rejects with a FlotillaError. A change is applied once, however often
 * it is sent.
 */
export const createClient = (options: ClientOptions): Client => clientOver(createSender(options), options);

/** What carries the requests. The web UI has its own. */
export interface Sender {
  send(call: Call): Promise<string>;
  stream(call: Call): Promise<void>;
}

export function clientOver(sender: Sender, options: Pick<ClientOptions, "onStale"> = {}) {
  const calls = createCalls(sender);
  const { stream } = calls;
  return {
    ...calls,
    ...staleReads(calls, options),
    ...changesInParts(calls),
    journal: ({ units, follow, ...query }: JournalQuery, write: (chunk: string) => void) =>
      stream("GET /v1/journal", write, { query: { unit: units.join(","), ...query, follow } }),
    /** Calls `show` with the whole cluster, and again after each change of it; resolves when the stream ends. */
    watch: (show: (cluster: WatchedCluster) => void) => stream("GET /v1/watch", readCluster(show)),
  };
}

type Calls = ReturnType<typeof createCalls>;

function createCalls(sender: Sender) {
  return {
    /** Checks only that the answer is JSON: the server has this version or a newer one. */
    call: async <R extends JsonResource>(
      resource: R,
      ...[request]: RequestArgument<R>
    ): Promise<AnswerOf<R>> => {
      const text = await sender.send(encodeCall(resource, request));
      try {
        return JSON.parse(text);
      } catch (cause) {
        const hint = "check that --endpoint points to a flotillad";
        throw new FlotillaError("answer-malformed", "the response is not valid JSON", { hint, cause });
      }
    },
    /** Passes the answer to `write` as it arrives; resolves at its end. */
    stream: <R extends Resource>(
      resource: R,
      write: (chunk: string) => void,
      ...[request]: RequestArgument<R>
    ): Promise<void> => sender.stream({ ...encodeCall(resource, request), onChunk: write }),
    /** The whole state, in the format that `decodeBackup` reads. */
    snapshot: () => sender.send(encodeCall("GET /v1/snapshot")),
  };
}

/** The reads that a member answers without a majority, if the caller accepts that. */
function staleReads({ call }: Calls, { onStale }: Pick<ClientOptions, "onStale">) {
  const stale = onStale && "1";

  const reportAge = <Aged extends { readonly stale?: Stale | undefined }>(answer: Aged): Aged => {
    if (answer.stale) onStale?.(answer.stale);
    return answer;
  };

  return {
    machines: async () => reportAge(await call("GET /v1/machines", { query: { stale } })),
    units: async ({
      names,
      text,
      after,
      waitSeconds,
    }: UnitsQuery = {}): Promise<AnswerOf<"GET /v1/units">> => {
      const fits = names !== undefined && names.join(",").length <= maxNamesChars;
      const answer = reportAge(
        await call("GET /v1/units", {
          query: {
            names: fits ? names : undefined,
            text: text || undefined,
            after,
            wait: waitSeconds,
            stale,
          },
          serverWaitMs: (waitSeconds ?? 0) * 1000,
        }),
      );

      if (names === undefined) return answer;
      const wanted = new Set(names);
      return { ...answer, units: answer.units.filter((unit) => wanted.has(unit.name)) };
    },
  };
}

/** The changes that may concern more units than one request can hold. */
function changesInParts({ call }: Calls) {
  type Answer = AnswerOf<"POST /v1/desired">;

  const forNames = async (all: readonly string[], send: (names: string[]) => Promise<Answer>) => {
    let answer: Answer = { revision: 0 };
    for (const names of inParts(all, (name) => name.length)) answer = await send(names);
    return answer;
  };

  return {
    submit: async (request: BodyOf<"POST /v1/units">): Promise<AnswerOf<"POST /v1/units">> => {
      const answers: AnswerOf<"POST /v1/units">[] = [];
      for (const units of unitsInParts(request.units)) {
        const answer = await call("POST /v1/units", {
          body: { ...request, units },
          serverWaitMs: serverWaitMsFor(units),
        });
        answers.push(answer);
        if (answer.units.some(({ outcome }) => outcome === "differs")) break;
      }

      const revision = answers.at(-1)?.revision ?? 0;
      return { revision, units: answers.flatMap(({ units }) => units) };
    },
    desire: ({ names: all, desired, keepsJobs }: Omit<BodyOf<"POST /v1/desired">, "stop">) =>
      forNames(all, (names) =>
        call("POST /v1/desired", {
          body: {
            names,
            desired,
            ...(desired === "loaded" && { stop: false }),
            ...(keepsJobs && { keepsJobs }),
          },
        }),
      ),
    /** Stops units, whatever started them. */
    stop: (all: readonly string[]) =>
      forNames(all, (names) => call("POST /v1/desired", { body: { names, desired: "loaded", stop: true } })),
    /** Restarts launched units on their machines. */
    restart: (request: BodyOf<"POST /v1/restart">) =>
      forNames(request.names, (names) => call("POST /v1/restart", { body: { names } })),
    destroy: (request: BodyOf<"POST /v1/destroy">) =>
      forNames(request.names, (names) => call("POST /v1/destroy", { body: { names } })),
  };
}

/** Answers at once. Without a leader, most other requests would wait for one. */
export const hasLeader = async (client: Pick<Client, "call">): Promise<boolean> =>
  (await client.call("GET /v1/version")).leader !== undefined;
