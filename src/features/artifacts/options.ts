// Artifact= names a program or archive that the cluster brings to the unit's machine. The unit's definition identifies
// it by a checksum, so a changed file is a new revision. This file parses the option, and replaces the placeholder in
// the unit by the artifact's path on the machine.

import { hooksOf } from "../../core/feature.ts";
import { artifactDirectory } from "../../core/lease/paths.ts";
import type { Attachment } from "../../core/unit/attachment.ts";
import type { OptionHooks } from "../../core/unit/hooks.ts";
import {
  type FlotillaOption,
  impliedFile,
  invalidOption,
  type OptionContext,
} from "../../core/unit/option.ts";
import { fault, listOf, type ParseContext } from "../../core/unit/parse-context.ts";
import type { Unit } from "../../core/unit/unit.ts";
import { FlotillaError } from "../../util/error.ts";

/** The value of Artifact=. */
interface ArtifactOption {
  /** A URL, or a path relative to the unit file. */
  readonly source: string;
  readonly isUrl: boolean;
  /** The file's name on the machines, or that of the archive's directory. */
  readonly name: string;
  readonly isArchive: boolean;
  /** Undefined: the client computes it, and submits it as `checksumFile`. */
  readonly hash: string | undefined;
}

/** An artifact as a definition pins it, by the SHA-256 of the file. */
export type Artifact = ArtifactOption & { readonly hash: string };

/** An artifact of several files, which another feature installs. Bundles may share their parts. */
export interface Bundle {
  /** Of the file that identifies the bundle, and beside which it is installed. */
  readonly hash: string;
  readonly parts: readonly string[];
  /** The kind of bundle, and its name on the machines. Artifact= cannot have such a name. */
  readonly name: `@${string}`;
  /** What messages call it. */
  readonly title: string;
}

declare module "../../core/unit/hooks.ts" {
  interface OptionHooks {
    /** The bundle that a unit needs on its machines. `isMentioned` saves the parsing of most units. */
    readonly bundle?: { of(unit: Unit): Bundle | undefined; isMentioned(text: string): boolean };
  }
}

export const bundlesOf = (unit: Unit | undefined): Bundle[] =>
  unit ? hooksOf("options").flatMap(({ bundle }) => bundle?.of(unit) ?? []) : [];

export const isBundle = (artifact: Artifact | Bundle): artifact is Bundle => "parts" in artifact;

/** The hashes of the files that a machine needs before it can install the artifact. */
export const filesOf = (artifact: Artifact | Bundle): readonly string[] =>
  isBundle(artifact) ? [...artifact.parts, artifact.hash] : [artifact.hash];

/** The place of a bundle's file in an exported directory, relative to the unit file. */
export const exportedPathOf = (hash: string): string => `blobs/${hash}`;

export const titleOf = (artifact: Artifact | Bundle): string =>
  isBundle(artifact) ? artifact.title : artifact.name;

/** Whether a machine has refused an artifact because it could never run it. */
export const isUnfitMachine = (error: unknown): error is FlotillaError =>
  error instanceof FlotillaError && ["artifact-architecture", "artifact-no-installer"].includes(error.code);

export const checksumFile = "artifact.sha256";

export const artifactPath = ({ hash, name }: Pick<Artifact, "hash" | "name">): string =>
  `${artifactDirectory}/${hash}/${name}`;

/** Whether a unit file or drop-in sets Artifact=. This is much cheaper than parsing it. */
export const mentionsArtifact = (text: string): boolean => /^[ \t]*Artifact\b/m.test(text);

/** Whether a unit file or drop-in may need an artifact or a bundle. */
export const mayUseStore = (text: string): boolean =>
  mentionsArtifact(text) || hooksOf("options").some(({ bundle }) => bundle?.isMentioned(text));

const archiveSuffix = /\.(tar(\.(gz|xz|zst|bz2))?|tgz)$/;

/** Specifiers are not expanded, because URLs contain `%`. @throws FlotillaError `flotilla-option-invalid` */
function readArtifact(ctx: OptionContext): ArtifactOption | undefined {
  const item = listOf(ctx, "X-Flotilla", "Artifact").at(-1);
  if (!item) return undefined;

  const refuse = (problem: string, hint: string): never => {
    throw invalidOption(ctx, item.line, `invalid value: Artifact=${item.value}: ${problem}`, hint);
  };

  const [, source = "", checksum] = /^(\S+)(?:\s+sha256:([\da-f]{64}))?$/i.exec(item.value) ?? [];
  if (source === "") {
    refuse(
      "expected a path or URL, and optionally a checksum",
      "a checksum is sha256: and 64 hexadecimal digits",
    );
  }

  const isUrl = /^https?:\/\//.test(source) && URL.canParse(source);
  if (isUrl && checksum === undefined) {
    refuse("a URL requires a checksum", "append a space, sha256: and the output of sha256sum");
  }

  if (!isUrl && /^\/|:\/\/|(^|\/)\.\.(\/|$)/.test(source)) {
    refuse("expected an HTTP URL or a path below the unit file's directory", "copy or link the file there");
  }

  const file = (isUrl ? new URL(source).pathname : source).split("/").at(-1) ?? "";
  if (file.endsWith(".zip")) refuse("zip archives are not supported", "use a tar archive");

  const name = file.replace(archiveSuffix, "");
  if (!/^\w[\w.+-]{0,200}$/.test(name)) {
    refuse("the file name is not valid", "use letters, digits and _ . + -");
  }

  return { source, isUrl, name, isArchive: name !== file, hash: checksum?.toLowerCase() };
}

/** Undefined if the unit has no artifact, or its checksum file is missing or malformed. */
export function artifactOf(
  unit:
    | {
        readonly flotilla: { readonly artifact: ArtifactOption | undefined };
        readonly attachments: readonly Attachment[];
      }
    | undefined,
): Artifact | undefined {
  const option = unit?.flotilla.artifact;
  if (!unit || !option) return undefined;

  const hash = option.hash ?? unit.attachments.find(({ name }) => name === checksumFile)?.text.trim() ?? "";
  return /^[\da-f]{64}$/.test(hash) ? { ...option, hash } : undefined;
}

/** Replaces the placeholder in a unit file and its drop-ins. systemd itself expands no variable in the path of a program. */
export function withArtifactPath<File extends Pick<Attachment, "text"> & { readonly kind: string }>(
  path: string,
  text: string,
  files: readonly File[] = [],
): { readonly text: string; readonly files: readonly File[] } {
  const expand = (given: string): string => given.replace(/\$\{ARTIFACT\}/g, path);
  return {
    text: expand(text),
    files: files.map((file) => (file.kind === "drop-in" ? { ...file, text: expand(file.text) } : file)),
  };
}

declare module "../../core/unit/flotilla.ts" {
  interface FlotillaOptions {
    readonly artifact: ArtifactOption | undefined;
  }
}

const options: readonly FlotillaOption[] = [
  {
    name: "Artifact",
    value: "PATH|URL [sha256:CHECKSUM]",
    example: "Artifact=dist/app.tar.gz, or Artifact=https://example.org/app sha256:CHECKSUM",
    meaning:
      "A program or tar archive that the cluster copies to every eligible machine before the unit changes. PATH is relative to " +
      `the unit file, and a URL requires the checksum. In the options of systemd, \${ARTIFACT} is replaced by the path of the ` +
      "file, or of the directory with the unpacked archive.",
    read(ctx) {
      const artifact = readArtifact(ctx);
      return {
        artifact,
        files: artifact && artifact.hash === undefined ? impliedFile(checksumFile, "file") : [],
      };
    },
  },
];

/** systemd shows the text of a unit to every user. */
function checkCredentials(ctx: ParseContext): void {
  const artifact = listOf(ctx, "X-Flotilla", "Artifact").at(-1);
  if (!artifact || !/^https?:\/\/[^\s/]*@/.test(artifact.value)) return;

  const remedy = "download the file first, and give its path";
  fault(ctx, artifact.line, `every user of the machine can read the credentials in Artifact=: ${remedy}`);
}

export const hooks: OptionHooks = { options, warn: checkCredentials };
