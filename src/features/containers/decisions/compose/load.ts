// A Compose project can be spread over several files: an override file, `.env`, included files, and services that
// extend others. This file reads them and combines them into one `Project`, with all variables replaced. Start at
// `loadProject`; convert.ts turns the result into units.

import { posix } from "node:path";
import { describeError, FlotillaError } from "../../../../util/error.ts";
import { decodeSettings } from "../../../../util/text-file.ts";
import { composeFileNames } from "../../options/compose.ts";
import type { StorageSurvey } from "../../routes/storage.ts";
import type { Absence } from "./absences.ts";
import { limits, mapNode, type Node, parseYaml, textNode } from "./document.ts";
import { createFindings, type Findings } from "./findings.ts";
import { keys } from "./keys.ts";
import { merge, normalize } from "./merge.ts";
import { exists, pathFrom, type RelocatedFiles, rebase, relocate } from "./paths.ts";
import { forms, Value } from "./values.ts";
import { createInterpolate, type EnvironmentSource, interpolateAll, parseEnvironment } from "./variables.ts";

/** What is at a path of the project. */
export interface Entry {
  readonly kind: "file" | "directory";
  readonly bytes: number;
  readonly isExecutable: boolean;
  /** A file that other users cannot read. */
  readonly isPrivate?: boolean;
  /** By its header. Undefined for a file that is empty or cannot be read. */
  readonly isSqlite?: boolean | undefined;
  /** The absolute path, with links resolved. */
  readonly realPath?: string;
  /** A directory that has nothing but placeholders such as `.gitkeep`. */
  readonly isEmpty: boolean;
}

interface Member {
  readonly project: string | undefined;
  readonly machine: { readonly id: string; readonly name?: string | null | undefined } | null;
}

/** The project's directory. Paths are relative to it. Its methods throw a FlotillaError for a path that cannot be read. */
export interface ProjectFiles {
  /** The name of the directory. */
  readonly name: string;
  readonly environment: Readonly<Record<string, string | undefined>>;
  /** The files that replace `.env`, as `--env-file` or COMPOSE_ENV_FILES names them. */
  readonly envFiles?: readonly string[] | undefined;
  /** The VOLUMEs of the containers' images as far as they are known, by the stem of the unit: `shop-db`. */
  readonly imageVolumes?: ReadonlyMap<string, readonly string[]> | undefined;
  /** The texts of the units in the cluster, by name. */
  readonly deployed?: ReadonlyMap<string, string> | undefined;
  /** The projects and machines of those units. */
  readonly members?: ReadonlyMap<string, Member> | undefined;
  /** The machines of the cluster, unless the conversion runs without one. */
  readonly machines?: readonly NonNullable<Member["machine"]>[] | undefined;
  /** What the machines have at the paths in `Conversion.questions`. */
  readonly survey?: StorageSurvey | undefined;
  /** cluster.toml has `storage = "sync"`. */
  readonly prefersSync?: boolean;
  /** Registry credentials that the deployed units have stored are dropped. */
  readonly isRerendering?: boolean | undefined;
  /** The images that are pulled although their services have `build`. */
  readonly pulledImages?: readonly string[];
  /** The path for messages. */
  label(path: string): string;
  /** Undefined if the path does not exist. */
  inspect(path: string): Entry | undefined;
  read(path: string, bytesMax: number): Uint8Array;
  /** The files below a directory that other users cannot read, relative to it. */
  privateFiles(path: string, excluded: readonly string[]): string[];
}

/** A Compose project after interpolation and merging. */
export interface Project extends EnvironmentSource {
  readonly name: string;
  readonly files: RelocatedFiles;
  readonly root: Value;
  /** The services of the active profiles. */
  readonly services: ReadonlyMap<string, Value>;
  /** The files that were read for their values. They may contain passwords, so they are left out of shipped directories. */
  readonly sources: Set<string>;
  /** By place and name. */
  readonly absences: Map<string, Absence>;
  /** Those in the values of other variables, which any service may use. */
  readonly sharedAbsences: ReadonlySet<Absence>;
}

type Loader = Pick<Project, "files" | "findings" | "sources">;

/** Reports the error of a path that cannot be read. */
export function attempt<T>(findings: Findings, place: { readonly at: string }, read: () => T): T | undefined {
  try {
    return read();
  } catch (error) {
    if (!(error instanceof FlotillaError)) throw error;
    return findings.refuse(place, `${describeError(error)}${error.hint ? `; ${error.hint}` : ""}`);
  }
}

/** The text of a file of settings. Undefined: it does not exist. */
export function readSource(loader: Loader, path: string, place: { readonly at: string }): string | undefined {
  const text = readIfPossible(loader, path, place);
  return text === null ? undefined : (text ?? "");
}

/** Null: the file does not exist. Undefined: it cannot be read, which has been reported. */
function readIfPossible(
  { files, findings, sources }: Loader,
  path: string,
  place: { readonly at: string },
): string | null | undefined {
  sources.add(posix.normalize(files.locate(path)));

  const read = (): string | null =>
    files.inspect(path) ? decodeSettings(files.read(path, limits.bytes), files.label(path)) : null;

  return attempt(findings, place, read);
}

export const noteAbsence = ({ absences }: Pick<Project, "absences">, absence: Absence): void =>
  void absences.set(`${absence.at} ${absence.name}`, absence);

interface Reader extends Loader, EnvironmentSource, Pick<Project, "absences"> {
  readonly sharedAbsences: Set<Absence>;
}

/** Adds the variables of environment files. Those that are already set take precedence, and then those of later files. */
function withVariables(reader: Reader, paths: readonly string[]): Reader {
  const added = new Map<string, string>();
  const next = { ...reader, lookup: (name: string) => reader.lookup(name) ?? added.get(name) };
  const earlier = reader.absences.size;
  for (const path of paths) {
    const at = reader.files.label(path);
    for (const [name, { text }] of parseEnvironment(readSource(reader, path, { at }) ?? "", at, next)) {
      added.set(name, text);
    }
  }

  for (const absence of [...reader.absences.values()].slice(earlier)) reader.sharedAbsences.add(absence);
  return next;
}

function parse(loader: Loader, path: string, place = { at: loader.files.label(path) }): Node | undefined {
  const { files, findings } = loader;
  const text = readIfPossible(loader, path, place);
  if (text === null) return findings.refuse(place, `${files.label(path)} does not exist`);

  return text === undefined ? undefined : parseYaml(text, files.label(path), findings);
}

/** A reader with the variables of the environment and of `.env`. Those in `known` take precedence. */
function openReader(files: ProjectFiles, findings: Findings, known: ReadonlyMap<string, string>): Reader {
  const lookup = (name: string): string | undefined =>
    known.get(name) ?? (Object.hasOwn(files.environment, name) ? files.environment[name] : undefined);

  const absences = new Map<string, Absence>();
  const reader: Reader = {
    files: relocate(files, ".", findings),
    findings,
    sources: new Set([".env"]),
    absences,
    sharedAbsences: new Set(),
    interpolate: createInterpolate(findings, (absence) => noteAbsence({ absences }, absence)),
    lookup,
  };

  for (const path of files.envFiles ?? []) {
    if (exists(files, path) === false)
      findings.refuse({ at: files.label(path) }, "the environment file does not exist");
  }

  return withVariables(reader, files.envFiles ?? defaultEnvFiles(reader, ".env"));
}

const defaultEnvFiles = ({ files, lookup }: Reader, path: string): string[] =>
  files.envFiles || /^(1|t|true)$/i.test(lookup("COMPOSE_DISABLE_ENV_FILE") ?? "") ? [] : [path];

// An absolute path would mean a directory of the machines.
const fixedVariables = (): Map<string, string> => new Map([["PWD", "."]]);

const listedFiles = ({ lookup }: Reader): string[] =>
  lookup("COMPOSE_FILE")
    ?.split(lookup("COMPOSE_PATH_SEPARATOR") || ":")
    .filter((path) => path !== "") ?? [];

/** COMPOSE_FILE applies unless the user has named a file that is not in it. */
function documentsOf(file: string, reader: Reader): string[] {
  const listed = listedFiles(reader);
  const isMeant = composeFileNames.includes(file) || listed.map(posix.normalize).includes(file);
  return isMeant && listed.length > 0 ? listed : [file, ...overridesOf(file, reader)];
}

/** The first file in COMPOSE_FILE, unless it does not exist. */
export function firstListedFile(files: ProjectFiles): string | undefined {
  const [first] = listedFiles(openReader(files, createFindings(), fixedVariables()));
  return first !== undefined && exists(files, first) ? posix.normalize(first) : undefined;
}

/** Reads a Compose file with its override file and `.env`. Undefined if a file cannot be parsed. */
export function loadProject(file: string, files: ProjectFiles, findings: Findings): Project | undefined {
  const known = fixedVariables();
  const top = openReader(files, findings, known);
  const paths = documentsOf(file, top);
  const documents = paths.map((path) => parse(top, path));
  if (!documents.every((one) => one !== undefined)) return undefined;

  const given = documents.map((one) => new Value(one, "", one.at, findings).get("name"));
  const name = nameOf(given.findLast(({ isSet }) => isSet) ?? given[0], files.name, top);
  known.set("COMPOSE_PROJECT_NAME", name);

  const directory = posix.dirname(posix.normalize(paths[0] ?? file));
  const inner = `${directory}/.env`;
  const reader = {
    ...withVariables(top, directory !== "." && exists(files, inner) ? defaultEnvFiles(top, inner) : []),
    files: relocate(files, directory, findings),
  };

  const merged = combine(reader, documents, ".", { includes: INCLUDES_MAX });
  const root = new Value(merged, "", files.label(file), findings);
  const stray = root.get("services").isSet ? undefined : root.entries().find(isService);
  if (stray) {
    return stray[1].refuse(
      "is a service at the top level, as in version 1 of the format; put the services under services:",
    );
  }

  root.check("top level");
  const profiles = (reader.lookup("COMPOSE_PROFILES") ?? "").split(",").map((one) => one.trim());
  return { ...reader, name, root, services: activeServices(root.get("services"), profiles) };
}

const isService = ([key, { node }]: [string, Value]): boolean =>
  !key.startsWith("x-") &&
  !keys["top level"].supported.includes(key) &&
  node?.kind === "map" &&
  (node.entries.has("image") || node.entries.has("build"));

const INCLUDES_MAX = 100;

interface Budget {
  includes: number;
}

/** Merges documents whose paths are relative to `directory`, each after the files that it includes. */
function combine(
  reader: Reader,
  documents: readonly Node[],
  directory: string,
  budget: Budget,
): Node | undefined {
  const { findings, interpolate, lookup } = reader;

  const expand = (node: Node): Node =>
    normalize(interpolateAll(node, (one) => interpolate(one.text, one, lookup)));

  const readOther = (path: string, place: Value): Node | undefined => {
    const other = parse(reader, path, place);
    return other && rebase(expand(other), posix.dirname(posix.normalize(path)));
  };

  return documents
    .flatMap((one) => {
      const document = rebase(expand(one), directory);
      const items = new Value(document, "", one.at, findings).get("include").items();
      return [
        ...items.flatMap((item) => readIncluded(reader, item, directory, budget) ?? []),
        withExtends(document, findings, readOther),
      ];
    })
    .reduce<Node | undefined>((base, over) => merge(base, over), undefined);
}

function readIncluded(reader: Reader, item: Value, from: string, budget: Budget): Node | undefined {
  const isShort = item.node?.kind === "text";

  const pathsOf = (value: Value): string[] =>
    value.texts([/^(?!\w+:\/\/|git@)[^\p{Cc}]+$/u, "a local path"]).map((path) => pathFrom(from, path));

  const setting = (key: string): string[] => (isShort ? [] : pathsOf(item.check("include").get(key)));
  const paths = isShort ? pathsOf(item) : setting("path");
  if (paths[0] === undefined) return item.refuse("must name a file");

  budget.includes -= paths.length;
  if (budget.includes < 0) return item.refuse(`forms a cycle, or names more than ${INCLUDES_MAX} files`);

  const [directory = posix.dirname(paths[0])] = setting("project_directory");
  const given = setting("env_file");
  for (const path of given) {
    if (exists(reader.files, path) === false) {
      item.miss(`names ${reader.files.label(path)}, which does not exist`);
    }
  }

  const inner = withVariables(reader, given.length > 0 ? given : [pathFrom(directory, ".env")]);
  const documents = paths.flatMap((path) => parse(reader, path, item) ?? []);
  const included = combine(inner, documents, directory, budget);
  return included && withDefaults(included, inner, directory);
}

/** Fills in what depends on an included project's own directory and variables: build contexts, and variables without a value. */
function withDefaults(node: Node, reader: Reader, directory: string, path = ""): Node {
  const name = /^\/services\/[^/]+\/(?:environment|build\/args)\/(.+)/.exec(path)?.[1];
  const text = node.kind === "null" && name !== undefined ? reader.lookup(name) : undefined;
  if (text !== undefined) return textNode(node.at, text);
  if (node.kind !== "map") return node;

  const entries = new Map<string, Node>();
  if (/^\/services\/[^/]+\/build$/.test(path)) entries.set("context", textNode(node.at, directory));

  for (const [key, one] of node.entries) {
    entries.set(key, withDefaults(one, reader, directory, `${path}/${key}`));
  }

  return mapNode(node.at, entries);
}

/** This reads the text, so that it also has an answer for a file with errors. */
export function mentionsExtension(file: string, files: ProjectFiles): boolean {
  const loader = openReader(files, createFindings(), fixedVariables());
  return documentsOf(file, loader).some((path) =>
    /^[ \t]*["']?x-flotilla["']?[ \t]*:/m.test(readSource(loader, path, { at: path }) ?? ""),
  );
}

/** As in Compose, only a file with one of the standard names has an override file. */
function overridesOf(file: string, { files, findings }: Loader): string[] {
  const stem = /^((?:docker-)?compose)\.ya?ml$/.exec(file)?.[1];
  if (stem === undefined) return [];

  const found = [stem, stem === "compose" ? "docker-compose" : "compose"]
    .flatMap((one) => [`${one}.override.yaml`, `${one}.override.yml`])
    .filter((path) => attempt(findings, { at: files.label(path) }, () => files.inspect(path)));

  for (const path of found.slice(1)) {
    findings.warn({ at: files.label(path) }, `the file is ignored, because ${found[0]} exists`);
  }

  return found.slice(0, 1);
}

export const defaultName = (directory: string): string =>
  directory.toLowerCase().replace(/^[^a-z\d]+|[^\w-]/g, "");

function nameOf(given: Value | undefined, directory: string, source: EnvironmentSource): string {
  const { interpolate, lookup } = source;
  const name =
    lookup("COMPOSE_PROJECT_NAME") ||
    (given && interpolate(given.text() ?? "", given, lookup)) ||
    defaultName(directory);
  if (/^[a-z\d][a-z\d_-]{0,62}$/.test(name)) return name;

  given?.refuse("must be set to at most 63 lower-case letters, digits, _ and -");
  return "project";
}

const SERVICES_MAX = 100;

function activeServices(all: Value, active: readonly string[]): Map<string, Value> {
  const entries = all.entries();
  if (entries.length > SERVICES_MAX) return new Map(all.refuse(`has more than ${SERVICES_MAX} entries`));

  const services = entries.filter(([name, service]) => {
    if (!forms.name[0].test(name)) return service.refuse(`must have ${forms.name[1]}`);

    const profiles = service.get("profiles").texts();
    return profiles.length === 0 || active.some((one) => one === "*" || profiles.includes(one));
  });

  if (services.length === 0) {
    all.refuse(
      `must have at least one service${entries.length > 0 ? " that is active; set COMPOSE_PROFILES in .env" : ""}`,
    );
  }

  return new Map(services);
}

const EXTENDS_MAX = 11;

/** Replaces each service that has `extends` by its merge with the service that it names. */
function withExtends(
  document: Node,
  findings: Findings,
  read: (path: string, place: Value) => Node | undefined,
): Node {
  const others = new Map<string, Node | undefined>();
  const servicesIn = (node: Node): Value => new Value(node, "", node.at, findings).get("services");

  const resolve = (home: Node, service: Value, depth: number): Node | undefined => {
    const link = service.get("extends");
    if (!link.node || !service.node) return service.node;
    if (depth >= EXTENDS_MAX) return link.refuse(`forms a cycle, or more than ${EXTENDS_MAX} levels`);

    const isShort = link.node.kind === "text";
    const name = (isShort ? link : link.check("service.extends").get("service")).required();
    const path = isShort ? undefined : link.get("file").text();
    if (path !== undefined && !others.has(path)) others.set(path, read(path, link));

    const other = path === undefined ? home : others.get(path);
    if (other === undefined || name === undefined) return undefined;

    const base = servicesIn(other).get(name);
    if (!base.isSet) return link.refuse(`names the service ${name}, which does not exist`);
    return merge(resolve(other, base, depth + 1), service.node, "services/*");
  };

  const services = servicesIn(document);
  if (document.kind !== "map" || services.node?.kind !== "map") return document;

  const { entries } = services.node;
  if (entries.size > SERVICES_MAX) return document;

  const resolved = [...entries].map(
    ([name, node]) => [name, resolve(document, services.get(name), 0) ?? node] as const,
  );

  return mapNode(document.at, [
    ...document.entries,
    ["services", { ...services.node, entries: new Map(resolved) }],
  ]);
}
