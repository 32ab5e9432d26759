// Podman's generator turns a Quadlet file into a systemd service, and the cluster stores that service. This file has
// what members and clients both need to know about such units: the names of their files, the adaptation of the
// generator's output, and the option PinnedImage=.

import { posix } from "node:path";
import { unescape as decodePath } from "node:querystring";
import { type Assignment, parseUnitFile, serializeUnitFile, type UnitFile } from "../../core/unit/file.ts";
import type { OptionHooks } from "../../core/unit/hooks.ts";
import { type FlotillaOption, readOption } from "../../core/unit/option.ts";
import { isSet, listOf, type ParseContext } from "../../core/unit/parse-context.ts";
import type { Unit } from "../../core/unit/unit.ts";
import { FlotillaError } from "../../util/error.ts";
import type { Bundle } from "../artifacts/options.ts";
import { readClaims } from "./options/claims.ts";
import { dataDirectoryOf, isNamedAfter, type Membership, membershipOf } from "./options/compose.ts";
import { servesOnlyPull } from "./options/credentials.ts";

/** A Quadlet file (podman-systemd.unit(5)), or a drop-in of one as `web.container.d/10-x.conf`. */
export interface QuadletFile {
  readonly name: string;
  readonly text: string;
}

/** Where Quadlet files, and the files beside them, are installed without a cluster. */
export const quadletDirectory = "/etc/containers/systemd";

/** The supported types. Podman's generator creates one service for each file. */
const quadletTypes = ["container", "volume", "network", "image"] as const;

const typed = new RegExp(`\\.(${quadletTypes.join("|")})$`);
export const isQuadlet = (name: string): boolean => typed.test(name);

/** The service that the generator makes of a file (podman-systemd.unit(5)): `data.volume` is `data-volume.service`. */
export function serviceOf(name: string): string {
  const dot = name.lastIndexOf(".");
  const [stem, type] = [name.slice(0, dot), name.slice(dot + 1)];
  const at = stem.indexOf("@");
  const suffix = type === "container" ? "" : `-${type}`;

  return at < 0 ? `${stem}${suffix}.service` : `${stem.slice(0, at)}${suffix}${stem.slice(at)}.service`;
}

/** Whether the generator has made this service from a .container file. */
export const isContainer = (text: string): boolean => text.includes("[X-Container]");

/** The Quadlet file from which the cluster has generated this service. */
export const sourceOfGenerated = (text: string): string | undefined =>
  /^SourcePath=%t\/flotilla-files\/%n\/(\S+)$/m.exec(text)?.[1];

/**
 * The place in the Quadlet file, such as `a.container:4`, for a line of the service that was generated from it. It is only the
 * name of the file if the generator has added the line. Undefined for any other unit.
 */
export function placeInQuadlet({ name, text, attachments, compose }: Unit, line: number): string | undefined {
  const source = attachments.find((file) => file.name === sourceOfGenerated(text));
  if (!source || compose) return undefined;

  const generated = assignmentsOf(text, name).find((one) => one.line === line);
  const isOrigin = ({ key, value }: Assignment): boolean =>
    key === generated?.key && value === generated.value;
  const origin = assignmentsOf(source.text, source.name).find(isOrigin);
  return origin ? `${source.name}:${origin.line}` : source.name;
}

const assignmentsOf = (text: string, name: string): Assignment[] =>
  parseUnitFile(text, name).entries.filter((entry) => entry.kind === "assignment");

/** Quadlet files that a text refers to by name. */
export const quadletsNamedIn = (text: string): string[] => [
  ...new Set(
    text.match(new RegExp(`(?<![\\w./@-])[\\w@-][\\w.@-]*\\.(?:${quadletTypes.join("|")})\\b`, "g")),
  ),
];

/** Reads the output of `podman-system-generator --dryrun`: a line with the name before each service. */
export function parseGenerated(output: string): QuadletFile[] {
  const parts = output.split(/^---(.+)---\r?\n/m).slice(1);
  return parts.flatMap((name, i) =>
    i % 2 === 0 ? [{ name: name.slice(name.lastIndexOf("/") + 1), text: parts[i + 1] ?? "" }] : [],
  );
}

/** A Quadlet file may name its attached files where they are without a cluster, so that the same file works in both ways. */
function withAttachedPaths(file: UnitFile): string {
  const paths = new Map<string, string>();
  for (const entry of file.entries) {
    if (entry.kind !== "assignment" || entry.section !== "X-Flotilla") continue;

    for (const name of entry.value.split(/\s+/).map((word) => word.replace(/:\d+$/, ""))) {
      if (entry.key === "Artifact") {
        paths.set(name, `\${ARTIFACT}`);
      } else if (entry.key === "File" || entry.key === "Secret") {
        paths.set(name, `%t/flotilla-files/%n/${name}`);
      }
    }
  }

  const installed = new RegExp(`(?<![\\w./:-])${quadletDirectory}/([\\w.@+-]+)`, "g");
  return serializeUnitFile(file).replace(installed, (path, name: string) => paths.get(name) ?? path);
}

/**
 * A generated service for the cluster. It has no [Install], because a machine that reboots must not start a unit that has moved.
 * Its source is attached as a file, and SourcePath= names that.
 * @throws FlotillaError `quadlet-relative` if it depends on `directory`, where it was generated
 */
export function unitOfGenerated(source: string, { name, text }: QuadletFile, directory: string): QuadletFile {
  const file = parseUnitFile(text, name);
  let section = "";
  const entries = file.entries.flatMap((entry) => {
    if (entry.kind === "section") section = entry.text.trim();
    if (section === "[Install]") return [];
    if (entry.kind !== "assignment" || entry.key !== "SourcePath" || section !== "[Unit]") return [entry];

    return [{ ...entry, text: `SourcePath=%t/flotilla-files/%n/${source}\n` }];
  });

  const kept = withAttachedPaths({ ...file, entries } as UnitFile).trimEnd();
  if (kept.includes(directory)) {
    const path = /^[^\s:,"]*/.exec(kept.slice(kept.indexOf(directory) + directory.length))?.[0];
    throw new FlotillaError("quadlet-relative", `the Quadlet file uses the relative path .${path}`, {
      at: source,
      hint: `to ship a file from beside the Quadlet file, add File=NAME or Secret=NAME to [X-Flotilla], and write ${quadletDirectory}/NAME; for a directory, use a volume, or an absolute path on the machines`,
    });
  }

  return { name, text: `${kept}\n\n[X-Flotilla]\nFile=${source}\n` };
}

/** A container image, by the SHA-256 of its configuration and of its uncompressed layers. These are the same in every engine. */
export interface Image {
  readonly id: string;
  readonly layers: readonly string[];
  /** The paths of its VOLUME instructions, if it has any. */
  readonly volumes?: readonly string[] | undefined;
}

/** Reads `Volumes` of an image's configuration, whose keys are the paths. */
export function volumesIn(declared: object | null | undefined): Pick<Image, "volumes"> {
  const volumes = [...new Set(Object.keys(declared ?? {}).map((path) => posix.resolve("/", path)))].sort();
  return volumes.length > 0 ? { volumes } : {};
}

export interface PinnedImage extends Image {
  /** Image= of the Quadlet file. */
  readonly reference: string;
}

/** `[REGISTRY[:PORT]/]NAME[:TAG][@DIGEST]`, without specifiers and variables. */
export const isImageReference = (text: string): boolean =>
  /^([a-z\d][a-z\d.-]*(:\d+)?\/)?[a-z\d][\w./-]*(:\w[\w.-]*)?(@sha256:[\da-f]{64})?$/i.test(text);

function parsePin(text: string): PinnedImage | undefined {
  const [reference = "", ...words] = text.split(/\s+/);
  const digests = words.filter((word) => !word.startsWith("/"));
  const volumes = words.filter((word) => word.startsWith("/")).map((word) => decodePath(word));
  const isValid = isImageReference(reference) && digests.every((one) => /^sha256:[\da-f]{64}$/.test(one));
  const [id, ...layers] = digests.map((digest) => digest.slice("sha256:".length));
  if (!isValid || id === undefined) return undefined;

  return { reference, id, layers, ...(volumes.length > 0 && { volumes }) };
}

export const imageBundleName = "@image";

export const bundleOf = ({ reference, id, layers }: PinnedImage): Bundle => ({
  hash: id,
  parts: layers,
  name: imageBundleName,
  title: `the image ${reference}`,
});

export const mentionsPin = (text: string): boolean => /^[ \t]*PinnedImage\b/m.test(text);

declare module "../../core/unit/flotilla.ts" {
  interface FlotillaOptions {
    readonly image: PinnedImage | undefined;
  }
}

const options: readonly FlotillaOption[] = [
  {
    name: "PinnedImage",
    value: "NAME sha256:ID sha256:LAYER... [/VOLUME...]",
    example: "PinnedImage=docker.io/library/nginx:1 sha256:ID sha256:LAYER",
    meaning:
      "A container image that the cluster copies to every eligible machine, and loads into Podman, before the unit changes. " +
      "flotillactl writes this option into the service that it generates from a .container file; do not write it yourself.",
    read: (ctx) => ({ image: readOption(ctx, "PinnedImage", parsePin) }),
  },
];

declare module "../../core/unit/unit.ts" {
  interface Unit {
    readonly compose?: Membership;
    /** A container of a Compose project that can be reached from outside the project, or that mounts its dataset. */
    readonly hasPortsOrData?: boolean;
    /** A container of a Compose project whose unit remains active after exit status 0, although no service awaits that. */
    readonly mayComplete?: boolean;
    /** The units in its After= that need only have been started, as `service_started` says. */
    readonly afterStartOf?: readonly string[];
    /** `failure_action: rollback`: its start period is a limit, even with data. */
    readonly rollsBackWhenLate?: boolean;
  }
}

function readMembership(ctx: ParseContext): Partial<Unit> {
  const read = (key: string): string | undefined => listOf(ctx, "Unit", key).at(-1)?.value;
  const [name, project] = [ctx.name.name, read("X-ComposeProject")];
  const compose =
    project !== undefined && isNamedAfter(project, name)
      ? { project, service: read("X-ComposeService") }
      : membershipOf({ name, description: read("Description") ?? "" });
  if (!compose) return {};

  const network = read("X-ComposeNetwork");
  if (network !== undefined) return { compose, sharedResources: [`network ${network}`] };

  const values = (key: string): string[] => listOf(ctx, "X-Container", key).map(({ value }) => value);
  const hasPorts =
    values("PublishPort").length > 0 || values("Network").some((one) => /^host$|\.container$/.test(one));

  const hasData = ["Volume", "PodmanArgs"]
    .flatMap(values)
    .some((one) => one.includes(dataDirectoryOf(compose.project)));

  return {
    compose,
    hasPortsOrData: hasPorts || hasData,
    mayComplete:
      isSet(ctx, "Service", "RemainAfterExit") && listOf(ctx, "Service", "Type").at(-1)?.value !== "oneshot",
    afterStartOf: listOf(ctx, "Unit", "X-ComposeAfterStart").map(({ value }) => value),
    rollsBackWhenLate: read("X-ComposeFailureAction") === "rollback",
  };
}

export const hooks: OptionHooks = {
  options,
  readUnit: (ctx) => ({ ...readMembership(ctx), claims: readClaims(ctx) }),
  isUnusedAtRuntime: servesOnlyPull,
  bundle: {
    of: ({ flotilla }: Unit) => flotilla.image && bundleOf(flotilla.image),
    isMentioned: mentionsPin,
  },
};
