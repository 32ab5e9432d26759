import type { z } from "zod";
import type { DeepReadonly, Of } from "../contract/words.ts";
import type { RouteLists } from "../hooks.ts";
import type { NamesIn } from "../server/route.ts";
import type { Call } from "./sender.ts";

// The client imports only the types of the routes, because loading zod takes longer than a `list-units` request.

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

/** The parts of a request. Those that its route requires must be given. */
type Request<R extends Resource> = Pick<Call, "heldMs" | "isBinary"> &
  ([NamesIn<R>] extends [never] ? unknown : { readonly path: Readonly<Record<NamesIn<R>, string>> }) &
  (Record<never, never> extends QueryOf<R>
    ? { readonly query?: QueryOf<R> }
    : { readonly query: QueryOf<R> }) &
  (undefined extends BodyOf<R> ? { readonly body?: Buffer } : { readonly body: BodyOf<R> });

/** The request is optional if its route requires none of its parts. */
export type RequestArgument<R extends Resource> =
  Record<never, never> extends Request<R> ? [request?: Request<R>] : [request: Request<R>];

interface AnyRequest extends Pick<Call, "body" | "heldMs" | "isBinary"> {
  readonly path?: Readonly<Record<string, string>>;
  readonly query?: object;
}

/** In the query, a boolean is written as 1 or 0, a list is joined by commas, and `undefined` is left out. */
export function encodeCall(resource: Resource, { path = {}, query = {}, ...rest }: AnyRequest = {}): Call {
  const [method, pattern] = resource.split(" ") as [Call["method"], string];
  const filled = pattern.replace(/:(\w+)/g, (_, name: string) => encodeURIComponent(path[name] ?? ""));
  const search = new URLSearchParams();
  for (const [name, value] of Object.entries(query))
    if (value !== undefined) search.set(name, String(typeof value === "boolean" ? Number(value) : value));
  return {
    method,
    path: search.size === 0 ? filled : `${filled}?${search}`,
    ...(method === "POST" && { body: {} }),
    ...rest,
  };
}
