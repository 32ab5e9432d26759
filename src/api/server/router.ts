import { FlotillaError } from "../../util/error.ts";
import type { Method, Route } from "./route.ts";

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
    for (const [at, wanted] of pattern.entries())
      if (wanted.startsWith(":")) captured[wanted.slice(1)] = decodeURIComponent(parts[at] ?? "");
  } catch (cause) {
    throw new FlotillaError("path-malformed", "the path is not valid percent-encoded UTF-8", { cause });
  }
  return captured;
}
