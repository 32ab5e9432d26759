// Several services of a project may build the same image, and one image may start from another. This file decides which
// builds are needed, and in which order.

import { isDeepStrictEqual } from "node:util";
import { closureOf } from "../../../../core/schedule/catalog.ts";
import { type Build, isSameImage } from "./images.ts";

export interface PlannedBuild {
  readonly build: Build;
  readonly tags: Set<string>;
}

/**
 * Builds equal definitions once, and an image before those that start from it. Only such a base gets the name that Compose would
 * give it, because a tag replaces the user's image of that name.
 */
export function planBuilds(builds: readonly Build[], dockerfileOf: (build: Build) => string): PlannedBuild[] {
  const references = new Map(builds.map((build) => [build.image, referencesOf(build, dockerfileOf(build))]));

  const namesFor = (base: Build, user: string): string[] =>
    references.get(user)?.filter((one) => [base.alias, base.image].some((name) => isSameImage(name, one))) ??
    [];

  const basesOf = (user: string): Build[] => builds.filter((base) => namesFor(base, user).length > 0);
  const needsOf = (user: string): string[] => basesOf(user).map(({ image }) => image);

  // Such a build extends the registry's image of its own name. With that tag, it would grow at each apply.
  const circular = builds.filter(({ image }) =>
    needsOf(image).some((base) => closureOf(base, needsOf).includes(image)),
  );

  const plan: PlannedBuild[] = [];

  const add = (build: Build): PlannedBuild => {
    const equal = plan.find((one) => isDeepStrictEqual(definitionOf(one.build), definitionOf(build)));
    if (equal) return equal;

    for (const base of basesOf(build.image).filter((one) => !circular.includes(one))) {
      for (const name of namesFor(base, build.image)) add(base).tags.add(name);
    }

    const planned = { build, tags: new Set([build.image]) };
    plan.push(planned);
    return planned;
  };

  for (const build of builds) add(build).tags.add(build.image);
  return plan;
}

const definitionOf = ({ image, alias, published, at, ...definition }: Build): object => definition;

/** The images in FROM, in the option `from` of COPY and RUN, and in additional contexts. */
function referencesOf({ options }: Build, dockerfile: string): string[] {
  const text = dockerfile.replace(/^[ \t]*#.*\n/gm, "").replace(/\\\r?\n|["']/g, "");

  const find = (pattern: RegExp, source = text): string[] =>
    [...source.matchAll(pattern)].map(([, one = ""]) => one);

  const values = new Map<string, string>();

  const expand = (word: string): string =>
    word.replace(
      /\$(?:(\w+)|\{(\w+)(?::?-([^}]*))?\})/g,
      (_, bare, braced, fallback = "") => values.get(bare ?? braced) || fallback,
    );

  const defaults = find(/^[ \t]*ARG\s(.*)/gim).flatMap((line) => line.split(/\s+/));
  for (const pair of [...find(/^--build-arg=(.*)/gm, options.join("\n")), ...defaults]) {
    const [, name, value = ""] = /^(\w+)=(.*)/.exec(pair) ?? [];
    if (name && !values.has(name)) values.set(name, expand(value));
  }

  const stages = find(/^[ \t]*FROM\s.*\sAS\s+(\S+)/gim);
  const bases = [...text.matchAll(/^[ \t]*FROM\s+(?:--\S+\s+)*(\S+)(?:\s+AS\s+(\S+))?/gim)];
  return [
    // A stage may be named after its image.
    ...bases.flatMap(([, image = "", stage]) => (image !== stage && stages.includes(image) ? [] : image)),
    ...find(/[-,=]from=([^\s,]+)/g).filter((image) => !stages.includes(image)),
    ...find(/^--build-context=.*=docker-image:\/\/(.*)/gm, options.join("\n")),
  ]
    .map(expand)
    .filter((reference) => !reference.includes("@"));
}
