// `flotillactl export` writes the cluster's units into a directory, with their files and artifacts, so that `apply` of
// that directory would change nothing. Secrets are included only on request.

import {
  closeSync,
  existsSync,
  linkSync,
  mkdirSync,
  mkdtempSync,
  openSync,
  readdirSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { dirname, join, resolve } from "node:path";
import type { Command } from "commander";
import { stringify } from "smol-toml";
import type { Client } from "../../../api/client/client.ts";
import type { UnitView } from "../../../api/contract/unit.ts";
import { output, showProgress, tell } from "../../../cli/output/terminal.ts";
import { openSession } from "../../../cli/session.ts";
import { decodeBackup } from "../../../core/cluster/snapshot-file.ts";
import { type Attachment, placeOfAttachment } from "../../../core/unit/attachment.ts";
import { parseUnitName } from "../../../core/unit/name.ts";
import { isPart, parseUnit } from "../../../core/unit/unit.ts";
import { renameDurably, syncPath } from "../../../util/durable-file.ts";
import { FlotillaError } from "../../../util/error.ts";
import { expectDistinctFiles } from "../../../util/file-identity.ts";
import { checksumOf, expectChecksum } from "../../artifacts/commands/checksum.ts";
import { artifactOf, bundlesOf, checksumFile, exportedPathOf, filesOf } from "../../artifacts/options.ts";
import { settingsName } from "./directory.ts";

interface Options {
  readonly secrets?: boolean;
  readonly json?: boolean;
}

async function exportCluster(directory: string, options: Options, command: Command): Promise<void> {
  if (existsSync(directory) && readdirSync(directory).length > 0) {
    throw new FlotillaError("directory-not-empty", "the directory is not empty", {
      at: directory,
      hint: "name a new directory",
    });
  }

  const { client } = await openSession(command);
  const { units } = await client.units({ text: true });
  const files = exportUnits(units, options.secrets ? await readSecrets(client) : () => undefined);

  // `apply --prune` would take a partial export for a request to remove units.
  mkdirSync(dirname(resolve(directory)), { recursive: true });
  const partial = mkdtempSync(`${resolve(directory)}.partial-`);
  try {
    const downloaded = new Map<string, string>();
    for (const file of files) await write(client, join(partial, file.path), file, downloaded);

    expectDistinctFiles(
      partial,
      files.map(({ path }) => path),
    );

    for (const path of readdirSync(partial, { recursive: true, encoding: "utf8" })) {
      syncPath(join(partial, path));
    }

    renameDurably(partial, directory);
  } finally {
    showProgress(undefined);
    rmSync(partial, { recursive: true, force: true });
  }

  const paths = files.map(({ path }) => join(directory, path));
  output(options, paths, () => [`Wrote ${paths.length} files to ${directory}`]);

  const secrets = new Set(
    units.flatMap((unit) => unit.files ?? []).flatMap(({ name, isSecret }) => (isSecret ? name : [])),
  );

  if (!options.secrets && secrets.size > 0) {
    tell(`Warning: the secrets ${[...secrets].join(", ")} were left out; to include them, use --secrets`);
  }
}

/** Only a snapshot of the cluster's state contains the secrets. */
async function readSecrets(client: Client): Promise<SecretOf> {
  const { units } = decodeBackup(await client.snapshot(), "the cluster's snapshot").state;
  return (unit, name) => units.get(unit)?.files?.find((file) => file.isSecret && file.name === name)?.text;
}

/** `downloaded` has the paths of the artifacts so far, by hash, because images share their layers. */
async function write(
  client: Client,
  path: string,
  file: ExportedFile,
  downloaded: Map<string, string>,
): Promise<void> {
  mkdirSync(dirname(path), { recursive: true });
  if ("text" in file) return writeFileSync(path, file.text, { mode: file.isSecret ? 0o600 : 0o644 });

  const { hash, name } = file.artifact;
  const identicalFile = file.isShared && downloaded.get(hash);
  if (identicalFile) return linkSync(identicalFile, path);

  if (file.isShared) downloaded.set(hash, path);
  showProgress(`downloading ${name}`);

  const descriptor = openSync(path, "wx");
  await client
    .stream("GET /v1/artifacts/:hash", (piece) => writeFileSync(descriptor, piece, "latin1"), {
      path: { hash },
      isBinary: true,
    })
    .finally(() => closeSync(descriptor));

  expectChecksum(file.path, await checksumOf(path), hash, file.path);
}

export function define(command: Command): void {
  command
    .argument("<directory>", "a new or empty directory")
    .option("--secrets", "also write the secrets; requires the admin role")
    .option("--json", "print the paths of the written files as JSON")
    .addHelpText(
      "after",
      `
Writes every unit with its drop-ins, files, artifact and container image, and a
flotilla.toml with the desired states. Applying the directory to this cluster
changes nothing.`,
    )
    .action(exportCluster);
}

type ExportedFile =
  | { readonly path: string; readonly text: string; readonly isSecret?: boolean }
  | {
      readonly path: string;
      readonly artifact: { readonly hash: string; readonly name: string };
      readonly isShared?: boolean;
    };

/** The contents of a unit's secret; undefined if they are not to be exported. */
type SecretOf = (unit: string, file: string) => string | undefined;

/**
 * The files of a directory for which `apply` would change nothing. Each unit gets a directory of its own, because the files of
 * different units may have the same name. An instance that equals its template needs no file.
 */
function exportUnits(all: readonly UnitView[], secretOf: SecretOf): ExportedFile[] {
  const units = all.filter(({ name, isDestroyed }) => !isDestroyed && !isPart(name));
  const byName = new Map(units.map((unit) => [unit.name, unit]));

  const attachmentsOf = ({ name, files = [] }: UnitView) =>
    files.map((file) => ({ ...file, text: file.isSecret ? secretOf(name, file.name) : file.text }));

  const definitionOf = (unit: UnitView): string => JSON.stringify([unit.text, attachmentsOf(unit)]);
  const files = units.flatMap((unit): ExportedFile[] => {
    const { name, text = "" } = unit;
    const template = byName.get(parseUnitName(name).template ?? "");
    if (template && definitionOf(template) === definitionOf(unit)) return [];

    const directory = name.replace(/\.(\w+)$/, "-$1");
    const attachments = attachmentsOf(unit);
    const complete = attachments.map((file): Attachment => ({ ...file, text: file.text ?? "" }));
    const parsed = parseUnit(name, text, name, complete);
    const artifact = artifactOf(parsed);

    return [
      { path: `${directory}/${name}`, text },
      ...attachments.flatMap(({ text, isSecret, ...file }) =>
        text === undefined || (artifact && file.name === checksumFile)
          ? []
          : { path: `${directory}/${placeOfAttachment(name, file)}`, text, isSecret },
      ),
      ...(artifact && !artifact.isUrl ? [{ path: `${directory}/${artifact.source}`, artifact }] : []),
      ...bundlesOf(parsed).flatMap((bundle) =>
        [...new Set(filesOf(bundle))].map((hash) => ({
          path: `${directory}/${exportedPathOf(hash)}`,
          artifact: { hash, name: bundle.title },
          isShared: true,
        })),
      ),
    ];
  });

  const namesOf = (desired: string): string[] =>
    units.filter((unit) => unit.desired === desired && !unit.isTemplate).map(({ name }) => name);

  const states = { start: namesOf("launched"), load: namesOf("loaded"), submit: namesOf("inactive") };
  return [...files, { path: settingsName, text: stringify(states) }];
}
