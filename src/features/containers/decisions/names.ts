// The names of a project's units, and of the service of a Quadlet file, are generated. Their author may not know that
// another unit has the same name.

import { FlotillaError } from "../../../util/error.ts";
import { type Described, projectOf } from "../options/compose.ts";
import { serviceOf } from "../options.ts";

interface Definition extends Described {
  readonly text?: string | undefined;
  readonly isDestroyed?: boolean;
}

/** The type of the Quadlet file, if it is part of the service's name, as in `data-volume.service`. */
const suffixOf = ({ text = "" }: Pick<Definition, "text">): string | undefined =>
  /^\[X-(Volume|Network|Image)\]/m.exec(text)?.[1]?.toLowerCase();

/** A drop-in may override the description, which names the project of a unit that lacks X-ComposeProject=. */
const ownerOf = (unit: Definition): string | undefined =>
  projectOf({ ...unit, description: /^Description=(.*)/m.exec(unit.text ?? "")?.[1] ?? "" });

/** What has generated the name of a unit. Undefined: its author has chosen it. */
function originOf(unit: Definition): string | undefined {
  const project = ownerOf(unit);
  if (project !== undefined) return `the Compose project ${project}`;

  const suffix = suffixOf(unit);
  return suffix && `a .${suffix} file`;
}

function describeTaken(unit: Definition): string {
  const origin = originOf(unit);
  return origin ? `${unit.name} belongs to ${origin}` : `another unit is already called ${unit.name}`;
}

const hintFor = ({ name }: Definition, rename: string): string =>
  `nothing was changed; ${rename}; to replace that unit, first run flotillactl destroy ${name}`;

/** @throws FlotillaError `compose-invalid` if one of a project's `names` is that of a unit outside the project */
export function refuseForeignUnits(
  project: string,
  names: readonly string[],
  known: readonly Definition[],
): void {
  const taken = known.find((unit) => names.includes(unit.name) && ownerOf(unit) !== project);
  if (taken) {
    throw new FlotillaError("compose-invalid", describeTaken(taken), {
      hint: hintFor(taken, "rename the service, or give the project another name with the line name: NAME"),
    });
  }
}

/** @throws FlotillaError `unit-given-twice` for Quadlet files such as `data.volume` and `data-volume.container` */
export function refuseSharedNames(files: readonly string[]): void {
  const sources = new Map<string, string>();
  for (const file of files) {
    const other = sources.get(serviceOf(file)) ?? file;
    if (other !== file) {
      throw new FlotillaError(
        "unit-given-twice",
        `${serviceOf(file)} is defined twice: ${other} and ${file}`,
        {
          hint: "nothing was changed; rename one of the files",
        },
      );
    }

    sources.set(serviceOf(file), file);
  }
}

/**
 * Judges a definition that replaces the `known` one. Returns a warning if the user's own unit replaces a generated one,
 * which may be intended. @throws FlotillaError `unit-name-taken` if a generated unit would replace an unrelated one
 */
export function checkReplacedOrigin(unit: Definition, known: Definition | undefined): string | undefined {
  if (!known || known.isDestroyed) return undefined;

  const [origin, former] = [originOf(unit), originOf(known)];
  if (origin === former) return undefined;

  if (origin === undefined || (suffixOf(unit) && suffixOf(unit) === suffixOf(known))) {
    return `${describeTaken(known)}, and is replaced; if the two are unrelated, rename this file`;
  }

  throw new FlotillaError("unit-name-taken", `${describeTaken(known)}, which ${origin} would replace`, {
    hint: hintFor(known, "rename the file or the project"),
  });
}

/**
 * A directory may replace a generated unit together with all that belong to it, as when a project is rewritten as plain units. The
 * `pruned` units count as replaced. A project's own directory may also exchange a single one.
 * @throws FlotillaError `unit-name-taken` if one of its `units` would replace a part of something that stays
 */
export function refusePartialReplacement(
  units: readonly Definition[],
  known: readonly Definition[],
  pruned: readonly Definition[],
): void {
  const present = new Map(known.filter(({ isDestroyed }) => !isDestroyed).map((unit) => [unit.name, unit]));
  const affected = new Set([...units, ...pruned].map(({ name }) => name));
  const others = [...present.values()].filter(({ name }) => !affected.has(name));
  const ownProjects = new Set(units.map(ownerOf));

  for (const unit of units) {
    const former = present.get(unit.name);
    if (!former || originOf(former) === undefined || originOf(former) === originOf(unit)) continue;

    const project = ownerOf(former);
    const isPartial =
      project === undefined
        ? others.some(({ text = "" }) => text.split(/[\s=]/).includes(unit.name))
        : !ownProjects.has(project) && others.some((other) => ownerOf(other) === project);

    if (isPartial) {
      throw new FlotillaError(
        "unit-name-taken",
        `${describeTaken(former)}, and this directory would replace it`,
        {
          hint: hintFor(former, "rename the file"),
        },
      );
    }
  }
}
