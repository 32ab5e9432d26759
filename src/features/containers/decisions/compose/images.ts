// A Compose service may name an image, a build, or both. This file decides which image each service runs, and whether
// it is pulled or built. It describes each build, which ../../commands/compose-build.ts then runs on this host.

import type { PullPolicy } from "../../state.ts";
import { isLocalImage } from "../pin.ts";
import { attempt, type Project } from "./load.ts";
import { normalizePath } from "./mounts.ts";
import { exists, pathFrom } from "./paths.ts";
import { forms, type Value } from "./values.ts";

/** An image that is built on this host. Paths are relative to the project's directory. */
export interface Build {
  readonly image: string;
  /** The name that Compose would give the image, by which other builds can start from it. */
  readonly alias: string;
  /** The image of a registry that would make the build unnecessary. */
  readonly published?: string;
  readonly at: string;
  readonly context: string;
  /** The directories among `additional_contexts`, by name. */
  readonly otherContexts: ReadonlyMap<string, string>;
  /** The files that `RUN --mount=type=secret` can read, by ID. */
  readonly secrets: ReadonlyMap<string, string>;
  /** Undefined: the engine's default, or `inline`. */
  readonly dockerfile: string | undefined;
  readonly inline: string | undefined;
  /** Further arguments of `podman build` or `docker build`. */
  readonly options: readonly string[];
}

export const builtImageOf = (project: string, service: string): string =>
  `localhost/${project}-${service}`
    .toLowerCase()
    .replace(/[._-]{2,}/g, "-")
    .replace(/[._-]$/, "");

/** Docker looks for a short name on Docker Hub. Podman would ask, or search other registries. */
export function qualify(image: string): string {
  const [first = "", ...rest] = image.split("/");
  if (rest.length === 0) return `docker.io/library/${image}`;
  return /[.:]|^localhost$/.test(first) ? image : `docker.io/${image}`;
}

export const isSameImage = (one: string, other: string): boolean =>
  qualify(one).replace(/:latest$/, "") === qualify(other).replace(/:latest$/, "");

export const dockerfileNames = ["Dockerfile", "Containerfile", "dockerfile"];

/** The Dockerfile that a build would read. Undefined if there is none. */
function dockerfileOf(files: Project["files"], build: Value): string | undefined {
  const given = build.get("dockerfile").texts();
  return (given.length > 0 ? given : dockerfileNames)
    .map((name) => pathFrom(build.get("context").text() ?? ".", name))
    .find((path) => exists(files, path) !== false);
}

/** A service that also has `image` needs no source. */
function isBuilt(files: Project["files"], service: Value): boolean {
  const build = service.get("build");
  if (!build.isSet || isPulled(files, service)) return false;
  if (!service.get("image").text() || insistsOnBuild(service) || build.get("dockerfile_inline").isSet) {
    return true;
  }

  return dockerfileOf(files, build) !== undefined;
}

function pullPolicyOf(service: Value): string {
  const { node } = service.get("pull_policy");
  return node?.kind === "text" ? node.text : "";
}

const insistsOnBuild = (service: Value): boolean => ["build", "never"].includes(pullPolicyOf(service));

/** Undefined: the cluster's policy applies. */
export function ownPullPolicy(service: Value): PullPolicy | undefined {
  const policy = pullPolicyOf(service);
  if (policy === "" || policy === "build") return undefined;
  if (["missing", "if_not_present", "never"].includes(policy)) return "missing";

  if (policy !== "always") {
    service.get("pull_policy").warn("is ignored, so each apply resolves the image; write missing or always");
  }

  return "always";
}

/** The image that is tried before a build. A name without a slash is only the tag of the build. */
function publishedImageOf(service: Value): string | undefined {
  const image = service.get("image").text() ?? "";
  return image.includes("/") && !isLocalImage(image) && !insistsOnBuild(service) ? qualify(image) : undefined;
}

/** The images to pull instead of these builds. A service that the cluster runs from a build keeps being built. */
export function imagesToPull(
  builds: readonly Build[],
  deployed: ReadonlyMap<string, string> = new Map(),
): string[] {
  const lines = new Set([...deployed.values()].flatMap((text) => text.match(/^Image=.*/gm) ?? []));
  return builds.flatMap(({ image, published }) =>
    published && !lines.has(`Image=${image}`) ? published : [],
  );
}

const isPulled = ({ pulledImages = [] }: Project["files"], service: Value): boolean =>
  pulledImages.includes(publishedImageOf(service) ?? "");

/** The image of a service. One that names the `image` of a built service gets the built one. */
export function imageOf({ name: project, services, files }: Project, name: string, service: Value): string {
  if (isBuilt(files, service)) return builtImageOf(project, name);

  const image = service.get("image").required([/^[a-z\d][\w./:@-]*$/i, "the name of an image"]) ?? "none";
  const [builder] =
    [...services].find(
      ([, one]) => isSameImage(one.get("image").text() ?? "", image) && isBuilt(files, one),
    ) ?? [];

  return builder === undefined ? qualify(image) : builtImageOf(project, builder);
}

function expectPath({ files, findings }: Project, value: Value, path: string): string {
  attempt(
    findings,
    value,
    () => files.inspect(path) ?? value.miss(`needs ${files.label(path)}, which does not exist`),
  );

  return path;
}

function buildSecretOf(project: Project, item: Value): [id: string, path: string][] {
  const isShort = item.node?.kind === "text";
  const name = (isShort ? item : item.check("service.secrets").get("source")).required(forms.name);
  if (name === undefined) return [];

  const file = project.root.get("secrets").get(name).get("file").text(forms.line);
  if (file === undefined) return item.refuse(`names ${name}, which needs file under secrets`) ?? [];

  const id = isShort ? name : (item.get("target").text(forms.name) ?? name);
  return [[id, project.files.locate(expectPath(project, item, file))]];
}

export function buildOf(project: Project, name: string, service: Value): Build | undefined {
  const { files, lookup } = project;
  const build = service.get("build");
  if (!build.isSet) return undefined;
  if (isPulled(files, service)) {
    return build.warn("is not used, because the image is pulled; to build it, set pull_policy: build");
  }

  if (!isBuilt(files, service)) {
    return build.warn("is ignored, because its Dockerfile is not here; the image is pulled");
  }

  const published = publishedImageOf(service);
  if (published) {
    build.warn("is used instead of the image; remove build to pull it, or set pull_policy: build");
  }

  build.check("service.build");
  const given = build.get("context").text(forms.line) ?? ".";
  if (/^(\w+:\/\/|git@)/.test(given)) {
    return build
      .get("context")
      .refuse("must be a directory, not a URL; clone the repository, and name the clone");
  }

  const context = normalizePath(given);
  const file = build.get("dockerfile").text(forms.line);
  const dockerfile = file && pathFrom(context, file);
  expectPath(project, build, exists(files, context) ? (dockerfile ?? context) : context);

  const flag = (option: string, value: string | undefined) =>
    value === undefined ? [] : [`--${option}=${value}`];

  const pairs = (option: string, key: string): string[] =>
    build
      .get(key)
      .entries()
      .flatMap(([one, value]) => {
        const text = value.isSet ? value.scalar()?.text : lookup(one);
        return flag(option, text === undefined ? undefined : `${one}=${text}`);
      });

  const options = [
    ...flag("target", build.get("target").text(forms.word)),
    ...flag("network", build.get("network").text(forms.word)),
    ...flag("platform", service.get("platform").text()),
    ...pairs("build-arg", "args"),
    ...pairs("label", "labels"),
    ...(build.get("no_cache").boolean() ? ["--no-cache"] : []),
    ...(build.get("pull").boolean() ? ["--pull"] : []),
  ];

  const otherContexts = new Map<string, string>();
  for (const [key, value] of build.get("additional_contexts").entries()) {
    const source = value.required([
      /^(docker-image:\/\/\S+|[^:\p{Cc}]+)$/u,
      "a directory or docker-image://IMAGE",
    ]);

    if (source?.includes(":")) {
      options.push(`--build-context=${key}=${source}`);
    } else if (source !== undefined) {
      otherContexts.set(key, files.locate(expectPath(project, value, normalizePath(source))));
    }
  }

  const inline = build.get("dockerfile_inline").text();

  // A context such as . exists in both places that `locate` considers, so its Dockerfile decides.
  const found = dockerfileOf(files, build);
  const isInPlace = found !== undefined && files.locate(found) === found;
  const paths = {
    context: isInPlace ? context : files.locate(context),
    dockerfile: dockerfile && files.locate(dockerfile),
  };

  return {
    image: builtImageOf(project.name, name),
    alias: service.get("image").text() || `${project.name}-${name}`,
    ...(published && { published }),
    at: build.at,
    ...paths,
    otherContexts,
    secrets: new Map(
      build
        .get("secrets")
        .items()
        .flatMap((item) => buildSecretOf(project, item)),
    ),
    inline,
    options,
  };
}
