// A directory that a Compose service mounts can be replicated, shared between machines, or disposable. The choice is
// recorded in the container's unit, and this file writes and reads that line.

/** The values of `x-flotilla.paths`. */
export const policies = ["replicated", "shared", "disposable"] as const;

export type Policy = (typeof policies)[number];

/** Where the source of a Compose mount is kept. A container records it in X-ComposeStorage=, so that the next `apply` agrees. */
export interface Location {
  /** `/srv/media`, `~/media`, `./app.db`, or Docker's name of a volume. */
  readonly source: string;
  /** `undeclared`: it has contents, and stays in place. `local`: it stays in place, and may be empty. */
  readonly kind: Policy | "undeclared" | "local";
  /** If it is replicated: the project in whose dataset it is. */
  readonly project?: string | undefined;
  /** The ID of the only machine on which the project may run. */
  readonly machine?: string | undefined;
  /** The absolute path, if the source begins with `~`. */
  readonly path?: string | undefined;
}

export const LOCATION_KEY = "X-ComposeStorage";

export const formatLocation = (location: Location): string =>
  (["kind", "source", "project", "machine", "path"] as const)
    .flatMap((key) => {
      const value = location[key]?.replace(/[\s%"\\]/g, encodeURIComponent);
      return value === undefined ? [] : `${key}=${value}`;
    })
    .join(" ");

/** Unlike decodeURIComponent, this accepts a malformed escape. The web UI loads this file, so Node's modules cannot serve. */
const decode = (value: string): string =>
  new URLSearchParams(`value=${value.replace(/[+&]/g, encodeURIComponent)}`).get("value") ?? "";

export function parseLocation(text: string): Location | undefined {
  const fields = new Map(
    [...text.matchAll(/\b(\w+)=(\S+)/g)].map(([, key, value = ""]) => [key, decode(value)]),
  );

  const kind = [...policies, "undeclared" as const, "local" as const].find(
    (one) => one === fields.get("kind"),
  );

  const [source, project, machine, path] = ["source", "project", "machine", "path"].map((key) =>
    fields.get(key),
  );
  return kind && source !== undefined ? { source, kind, project, machine, path } : undefined;
}

/** The place of a path outside the dataset. Containers are started by root. */
export const machinePathOf = ({ source, path }: Pick<Location, "source" | "path">): string =>
  path ?? source.replace(/^~/, "/root");
