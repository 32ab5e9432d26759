// A unit is more than its file: it has drop-ins, attached files, secrets and perhaps an artifact's checksum. This file
// reads all of them from this host's disk, in the form in which they are submitted.

import { existsSync } from "node:fs";
import { readdir, stat } from "node:fs/promises";
import { basename, dirname, extname, join } from "node:path";
import type { UnitView } from "../../api/contract/unit.ts";
import { quote } from "../../core/machine/ssh/shell.ts";
import { attachmentBytesMax, attachmentsMax, dropInMode, listedName } from "../../core/unit/attachment.ts";
import { attachedEnvironmentOf, faultsOfEnvironment, withoutMark } from "../../core/unit/environment-file.ts";
import type { Warning } from "../../core/unit/parse-context.ts";
import { type GivenFile, parseUnit, parseUnitWith, type Unit } from "../../core/unit/unit.ts";
import { checksumFile } from "../../features/artifacts/options.ts";
import { sourceOfGenerated } from "../../features/containers/options.ts";
import { FlotillaError } from "../../util/error.ts";
import { decodeText, readBytes } from "../../util/text-file.ts";
import type { UnitArgument } from "../arguments/unit-args.ts";

/** A unit from this host's disk, with the files that are submitted with it. */
export interface LocalUnit {
  readonly unit: Unit;
  readonly source: string;
  readonly files: readonly GivenFile[];
  /** The cluster copies the files of this unit, because secrets cannot be read back. */
  readonly filesOf?: string;
  /** Secrets that are not on this host stay as this unit of the cluster has them. */
  readonly secretsOf?: string;
  /** The digest of what it was rendered from, if it comes from a template or a Compose project. */
  readonly inputs?: string | undefined;
  /** Services that are pruned once this unit has taken over their routes. */
  readonly routesOf?: readonly string[];
}

/**
 * Reads a unit from a file, with the drop-ins of `NAME.d` beside it and the files that its File= and Secret= name. An instance also
 * gets the drop-ins of its template; its own ones win. `ownerOf` names a unit of the cluster that has these secrets. Its
 * `stored` files say what is in a directory of secrets that this host lacks.
 */
export async function readLocalUnit(
  {
    name,
    template,
    quadlet,
    dropIns: ofMachines = [],
  }: Pick<UnitArgument, "name" | "quadlet" | "dropIns"> & {
    readonly template: { readonly name: string } | undefined;
  },
  { text, source }: { readonly text: string; readonly source: string },
  ownerOf: (secrets: readonly string[]) => string | undefined = () => undefined,
  read = readText,
  expectInside: (path: string) => void = () => {},
  stored: readonly { readonly name: string }[] = [],
): Promise<LocalUnit> {
  const directory = dirname(source);
  const dropIns = new Map(ofMachines.map((file) => [file.name, file]));
  for (const owner of [...(template ? [template.name] : []), name]) {
    for (const file of await readDropIns(join(directory, `${owner}.d`), read)) dropIns.set(file.name, file);
  }

  const plain = [...dropIns.values()].map((file) => ({ ...file, mode: dropInMode, isSecret: false }));
  const whole = parseUnit(name, text, source, plain);
  const wanted = whole.flotilla.files;
  const checksum = await readChecksum(whole, source, expectInside);

  // Most units have none, and a directory may have hundreds of units.
  if (dropIns.size + wanted.length === 0) return { unit: whole, source, files: [] };

  const listed = await Promise.all(
    wanted.map(({ name, isSecret }) => {
      const kept = stored.flatMap((file) => (file.name.startsWith(`${name}/`) ? file.name : []));
      const isKept = isSecret && kept.length > 0 && !existsSync(join(directory, name));
      return isKept ? kept : filesAt(directory, name, source, expectInside);
    }),
  );

  const named = await Promise.all(
    listed.flat().map(async (name) => {
      const made = name === quadlet?.name ? quadlet.text : name === checksumFile && checksum;
      const contents = made || (await read(join(directory, name)));
      return { kind: "file", name, text: contents ?? "", isMissing: contents === undefined } as const;
    }),
  );

  const missing = named.filter(({ isMissing }) => isMissing).map((file) => file.name);
  const isSecret = (file: string) => wanted.some((one) => one.name === listedName(file) && one.isSecret);
  const owner = missing.length > 0 && missing.every(isSecret) ? ownerOf(missing) : undefined;
  const lacking = missing[0] === checksumFile ? (whole.flotilla.artifact?.source ?? missing[0]) : missing[0];
  if (lacking !== undefined && owner === undefined) {
    throw missingFile(source, lacking, join(directory, lacking));
  }

  const toGiven = ({ kind, name, text }: GivenFile): GivenFile => ({ kind, name, text });
  const asRead = parseUnitWith(name, text, [...dropIns.values(), ...named.map(toGiven)], source);
  const environment = attachedEnvironmentOf(asRead).map((file) => file.name);
  const files = named
    .map(toGiven)
    .map((file) => (environment.includes(file.name) ? withoutMark(file) : file));
  const unit = parseUnitWith(name, text, [...dropIns.values(), ...files], source);
  const ofFiles = faultsOfEnvironment(unit).map((fault) => ({ ...fault, at: join(directory, fault.at) }));

  return {
    unit: { ...unit, warnings: [...unit.warnings, ...ofFiles] },
    source,
    files: [...dropIns.values(), ...files.filter((file) => !missing.includes(file.name))],
    ...(owner === undefined ? {} : { secretsOf: owner }),
  };
}

/** Repositories, and what editors and macOS leave behind. */
const litter = /^(\.git|\.DS_Store|\..*\.sw[a-p]|\.?#.*|.*~)$/;

/** The names of the files that `name` stands for: itself, or all those below it if it is a directory. */
async function filesAt(
  directory: string,
  name: string,
  source: string,
  expectInside: (path: string) => void,
): Promise<string[]> {
  const found: string[] = [];
  const pending = [name];
  const refuse = (problem: string, hint: string): FlotillaError =>
    new FlotillaError("attachment-invalid", `${basename(source)} refers to ${name}, but ${problem}`, {
      at: source,
      hint,
    });

  for (const next of pending) {
    const path = join(directory, next);
    if (!(await stat(path).catch(() => undefined))?.isDirectory()) {
      found.push(next);
      continue;
    }

    expectInside(path);
    const entries = await readdir(path).catch((cause) => {
      throw new FlotillaError("file-unreadable", `cannot read ${path}`, { cause });
    });
    pending.push(...entries.flatMap((entry) => (litter.test(entry) ? [] : `${next}/${entry}`)));

    // This also ends a loop of links.
    if (pending.length > 4 * attachmentsMax) {
      throw refuse(`that has more than ${attachmentsMax} files`, "pack them into an archive for Artifact=");
    }
  }

  if (found.length > 0) return found.sort();
  throw refuse(
    "that directory has no files",
    `to attach it anyway, create ${join(directory, name, ".keep")}`,
  );
}

/** The text of the checksum file for a local artifact. Undefined without the artifact: a saved checksum file counts then. */
async function readChecksum(
  { flotilla: { artifact } }: Unit,
  source: string,
  expectInside: (path: string) => void,
): Promise<string | undefined> {
  if (!artifact || artifact.isUrl) return undefined;

  const path = join(dirname(source), artifact.source);
  expectInside(path);

  const { checksumOf, expectChecksum } = await import("../../features/artifacts/commands/checksum.ts");
  const found = await checksumOf(path);
  if (found !== undefined && artifact.hash !== undefined) expectChecksum(path, found, artifact.hash, source);
  return found && `${found}\n`;
}

/** An instance of a template that the cluster has. */
export function instanceOf(name: string, template: UnitView & { readonly text: string }): LocalUnit {
  const attachments = (template.files ?? []).map((file) => ({ ...file, text: file.text ?? "" }));
  const unit = parseUnit(name, template.text, template.name, attachments);
  return {
    // A stored template can be scaled whatever its faults are.
    unit: { ...unit, warnings: unit.warnings.map(({ at, message }) => ({ at, message })) },
    source: template.name,
    files: [],
    ...(attachments.length > 0 ? { filesOf: template.name } : {}),
  };
}

/** The cluster never returns a secret, so only the cluster can compare it. */
export const hasSecrets = ({ unit }: LocalUnit): boolean => unit.attachments.some(({ isSecret }) => isSecret);

/** Names the secrets that are sent with the unit. The cluster reports that one of them differs, but not which. */
export const describeSecrets = ({ unit, files }: LocalUnit): string =>
  unit.attachments
    .filter(({ isSecret, name }) => isSecret && files.some((file) => file.name === name))
    .map(({ name }) => name)
    .join(" or ");

async function dropInNames(directory: string): Promise<string[]> {
  const names = await readdir(directory).catch((error) => {
    if (isMissing(error)) return [];
    throw new FlotillaError("file-unreadable", `cannot read ${directory}`, { cause: error });
  });

  return names.filter((name) => name.endsWith(".conf") && !name.startsWith(".")).sort();
}

export async function readDropIns(directory: string, read = readText): Promise<GivenFile[]> {
  const found = await dropInNames(directory);
  return Promise.all(
    found.map(async (name): Promise<GivenFile> => {
      const text = (await read(join(directory, name))) ?? "";
      return { kind: "drop-in", name, text };
    }),
  );
}

/**
 * systemd and Quadlet apply `service.d/` or `container.d/` to every unit of the type, but a unit is submitted only with its own
 * drop-ins. Adds a fault for each such file that the unit lacks, in its directory or in `root`.
 */
export async function withTypeFaults<Local extends LocalUnit>(local: Local, root?: string): Promise<Local> {
  const { unit, source } = local;
  const quadlet = sourceOfGenerated(unit.text);
  const faults: Warning[] = [];

  // Every machine has the drop-ins of its own distribution.
  const parents = new Set(
    [root ?? dirname(source), dirname(source)].filter((one) => !/^\/(usr\/)?lib\//.test(one)),
  );
  for (const parent of parents) {
    const directory = join(parent, `${extname(quadlet ?? unit.name).slice(1)}.d`);
    const own = `${quadlet ?? unit.name}.d`;
    const present = await dropInNames(directory);
    if (present.length === 0) continue;

    const copied = quadlet
      ? await dropInNames(join(dirname(source), own))
      : local.files.map(({ name }) => name);

    for (const name of present.filter((one) => !copied.includes(one))) {
      const message = `drop-ins for all units of a type are not applied: copy or link the file into ${own}`;
      faults.push({ at: join(directory, name), message, code: "fault" });
    }
  }

  return faults.length > 0 ? { ...local, unit: { ...unit, warnings: [...unit.warnings, ...faults] } } : local;
}

/** Returns undefined if there is no such file. A directory does not count. */
export async function readText(path: string): Promise<string | undefined> {
  try {
    return decodeText(readBytes(path, attachmentBytesMax), path);
  } catch (cause) {
    if (isMissing(cause)) return undefined;
    if (cause instanceof FlotillaError) throw cause;
    throw new FlotillaError("file-unreadable", `cannot read ${path}`, { cause });
  }
}

const isMissing = (error: unknown): boolean =>
  error instanceof Error && "code" in error && ["ENOENT", "EISDIR", "ENOTDIR"].includes(String(error.code));

const missingFile = (source: string, name: string, path: string): FlotillaError =>
  new FlotillaError(
    "attachment-missing",
    `${basename(source)} refers to the file ${name}, but ${path} does not exist`,
    {
      at: source,
      hint: name.endsWith(".password")
        ? `write a password there, for example with: (umask 077; openssl rand -hex 24 >${quote(path)}), and give it to the clients`
        : "put attached files in the same directory as the unit file",
    },
  );
