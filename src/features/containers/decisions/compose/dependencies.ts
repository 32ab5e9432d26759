import { closureOf } from "../../../../core/schedule/catalog.ts";
import type { Project } from "./load.ts";
import type { Value } from "./values.ts";

/** A service that waits for another. */
export interface Dependency {
  readonly of: string;
  readonly on: string;
  readonly condition: "service_started" | "service_healthy" | "service_completed_successfully";
  /** It restarts with the other service. */
  readonly isRestarted: boolean;
  /** It also starts if the other service fails. */
  readonly isOptional?: boolean;
  /** The name that `links` gives to the other service. */
  readonly alias?: string | undefined;
  readonly value: Value;
}

/** The dependencies between the active services, from `depends_on` and `links`. */
export function readDependencies({ services }: Project): Dependency[] {
  const all = [...services].flatMap(([of, service]) => {
    const stated = service.get("depends_on").entries();
    const dependencies = stated.flatMap(([on, value]): Dependency | [] => {
      const condition = value
        .check("service.depends_on")
        .get("condition")
        .oneOf("service_started", "service_healthy", "service_completed_successfully");

      const isOptional = value.get("required").boolean() === false;
      if (isOptional && !services.has(on)) return [];

      const isRestarted = value.get("restart").boolean() ?? false;
      if (isOptional && isRestarted) value.get("restart").warn("is ignored with required: false");
      return { of, on, condition: condition ?? "service_started", isRestarted, isOptional, value };
    });

    const links = service.get("links").items();
    return dependencies.concat(
      links.map((value): Dependency => {
        const [on = "", alias] =
          value.required([/^[\w.-]+(:[\w.-]+)?$/, "SERVICE[:ALIAS]"])?.split(":") ?? [];
        return { of, on, condition: "service_started", isRestarted: false, alias, value };
      }),
    );
  });

  const next = new Map([...services.keys()].map((name) => [name, new Set<string>()]));
  const known = all.filter(({ of, on, value }) =>
    services.has(on)
      ? next.get(of)?.add(on)
      : value.refuse("names a service that does not exist or is left out"),
  );

  const reached = new Map(
    [...next.keys()].map((name) => [name, closureOf(name, (one) => next.get(one) ?? [])]),
  );
  return known.filter(({ of, on, value }) => !reached.get(on)?.includes(of) || value.refuse("forms a cycle"));
}
