// The names and paths of a converted project. This file imports nothing, because commands that only look for a project load it.

/** The names of a Compose file, in the order of precedence. */
export const composeFileNames = ["compose.yaml", "compose.yml", "docker-compose.yaml", "docker-compose.yml"];

/** The dataset of a project, with all its volumes below it. */
export const dataDirectoryOf = (project: string): string => `/var/lib/flotilla-compose/${project}`;

export interface Membership {
  readonly project: string;
  /** Undefined for the project's own unit, and for its networks and volumes. */
  readonly service?: string | undefined;
}

export interface Described {
  readonly name: string;
  readonly description: string;
  readonly compose?: Membership | undefined;
}

/** A stored unit that lacks X-ComposeProject= has only a description, whose wording is frozen here. */
export function membershipOf({ name, description, compose }: Described): Membership | undefined {
  if (compose) return compose;

  const [, kind, key, project] = /^(?:(\w+) (\S+) of )?Compose project (\S+)$/.exec(description) ?? [];
  if (project === undefined || !isNamedAfter(project, name)) return undefined;
  return { project, ...(kind === "Service" && { service: key }) };
}

/** A user's copy of a unit under another name must not be pruned with the project. */
export const isNamedAfter = (project: string, unit: string): boolean =>
  unit === `${project}.service` || unit.startsWith(`${project}-`);

/** The project to which a unit belongs, if any. */
export const projectOf = (unit: Described): string | undefined => membershipOf(unit)?.project;

/** The value of X-ComposeGeneration=. Stored units with a lower one lack lines: see scripts/compose-generations.ts. */
export const CURRENT_GENERATION = 3;

/** The generation of a converted unit or Quadlet file. The first two did not record their number. */
export const recordedGeneration = (text: string): number =>
  Number(/^X-ComposeGeneration=(\d+)$/m.exec(text)?.[1] ?? (/^X-ComposeProject=/m.test(text) ? 2 : 1));

export interface ProjectUnits<Unit> {
  readonly name: string;
  /** Sorted. */
  readonly services: string[];
  readonly units: Unit[];
}

/** The projects to which some of these units belong, each with those units. */
export function projectsAmong<Unit extends Described>(all: readonly Unit[]): ProjectUnits<Unit>[] {
  return [...new Set(all.flatMap((unit) => projectOf(unit) ?? []))].sort().map((name) => {
    const units = all.filter((unit) => projectOf(unit) === name);
    return { name, services: servicesAmong(units), units };
  });
}

export const servicesAmong = (units: readonly Described[]): string[] =>
  [...new Set(units.flatMap((unit) => membershipOf(unit)?.service ?? []))].sort();

/** The reason in the health of a unit whose container is paused. */
export const PAUSED_REASON =
  "its container is paused; run podman unpause on its machine, or flotillactl restart";
