// `flotillactl render` of a Compose file shows the units that `apply` would make of it, or writes them into a
// directory. That lets a user inspect or adapt the result of the conversion.

import { existsSync, mkdirSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { basename, dirname, join, resolve } from "node:path";
import { exitCodes, usageError } from "../../../cli/exit.ts";
import { unifiedDiff } from "../../../cli/output/diff.ts";
import { print, printLines, tell } from "../../../cli/output/terminal.ts";
import { readText } from "../../../cli/units/local-unit.ts";
import { renameDurably } from "../../../util/durable-file.ts";
import { FlotillaError } from "../../../util/error.ts";
import { expectDistinctFiles } from "../../../util/file-identity.ts";
import { checksumOf } from "../../artifacts/commands/checksum.ts";
import type { Conversion } from "../decisions/compose/convert.ts";
import { imagesToPull } from "../decisions/compose/images.ts";
import { header, type OutputFile } from "../decisions/compose/unit.ts";
import { summarizeWarnings } from "../decisions/compose/warnings.ts";
import { isQuadlet, quadletDirectory, serviceOf } from "../options.ts";
import {
  checksumOfArchive,
  convertIn,
  listArchives,
  pathIn,
  refuseFindings,
  writeArchive,
} from "./compose-files.ts";
import type { EnvFileOption } from "./env-file-option.ts";

interface Options extends EnvFileOption {
  readonly output?: string;
  readonly diff?: boolean;
}

/** Runs `render` for a Compose file. A file that is missing only causes a warning. */
export async function renderCompose(path: string, { output, diff, envFile }: Options): Promise<void> {
  const directory = dirname(path);
  if (output !== undefined && resolve(output) === resolve(directory)) {
    throw usageError(
      "the output directory must not be that of the Compose file",
      "apply would find each unit twice",
    );
  }

  const deployed = await readRendered(output);
  let conversion = convertIn(directory, basename(path), undefined, { deployed, envFile });
  const pulledImages = imagesToPull(conversion.builds, deployed);

  if (pulledImages.length > 0) {
    conversion = convertIn(directory, basename(path), undefined, { deployed, envFile, pulledImages });
  }

  const { listings, findings: ofArchives } = listArchives(directory, conversion);
  const findings = [...conversion.findings, ...ofArchives];
  refuseFindings(findings, "error");
  for (const { at, message } of summarizeWarnings(findings)) tell(`Warning: ${at}: ${message}`);

  for (const [unit, policy] of Object.entries(conversion.pullPolicies)) {
    if (policy === "always") {
      tell(
        `Warning: ${unit}: the rendered files lack pull_policy: always; use apply --pull, or without a cluster add Pull=always to [Container]`,
      );
    }
  }

  for (const { image, context } of conversion.builds) {
    tell(`Note: render builds no image; build ${image} from ${pathIn(directory, context)}`);
  }

  if (output === undefined) return printUnits(conversion);

  const deliver = (
    name: string,
    isSame: boolean,
    difference: string[],
    write: (path: string) => void,
  ): undefined => {
    const file = join(output, name);
    if (!diff) return void print(`${file} ${isSame ? "unchanged" : replace(file, write)}`);
    if (isSame) return;

    printLines(difference.length > 0 ? difference : [`${file} differs`]);
    process.exitCode = exitCodes.failed;
  };

  for (const { name, text, isSecret } of [...conversion.files, ...(await settingsFor(conversion, output))]) {
    const file = join(output, name);
    const before = await readText(file);
    const difference = isSecret
      ? []
      : unifiedDiff(before ?? "", text, before === undefined ? "/dev/null" : file, file);

    deliver(name, before === text, difference, (to) =>
      writeFileSync(to, text, { mode: isSecret ? 0o600 : 0o644 }),
    );
  }

  for (const listing of listings) {
    const isSame = (await checksumOf(join(output, listing.name))) === checksumOfArchive(listing);
    deliver(listing.name, isSame, [], (to) => writeArchive(listing, to));
  }

  expectDistinctFiles(
    output,
    conversion.files.map(({ name }) => name),
  );

  await warnOfFormerUnits(conversion, output);
  const group = `${quadletDirectory}/${conversion.name}.service`;
  if (!diff) {
    tell(
      `Note: without a cluster, copy the files to ${quadletDirectory}, and run systemctl enable --now ${group}`,
    );
  }
}

/** The units of an earlier run, by service. Their data must stay where they are. */
async function readRendered(output: string | undefined): Promise<Map<string, string>> {
  const units = new Map<string, string>();
  if (output === undefined || !existsSync(join(output, "/"))) return units;

  for (const name of readdirSync(output).filter(isUnit)) {
    units.set(isQuadlet(name) ? serviceOf(name) : name, (await readText(join(output, name))) ?? "");
  }

  return units;
}

const isUnit = (name: string): boolean => isQuadlet(name) || name.endsWith(".service");

function printUnits({ files }: Conversion): void {
  for (const { name, text } of files) if (isUnit(name)) print(`# ${name}\n${text.slice(header.length + 1)}`);
  tell("Note: these units need further files; use --output to write all of them");
}

/** Lists the instances, and keeps --prune from removing other applications. The user's own file is not replaced. */
async function settingsFor({ units }: Conversion, output: string): Promise<OutputFile[]> {
  const name = "flotilla.toml";
  const list = (names: readonly string[]): string => `[${names.map((one) => `"${one}"`).join(", ")}]`;
  const instances = units.filter((unit) => /@\d+\.service$/.test(unit));

  const owns = units
    .filter((unit) => !instances.includes(unit))
    .map((unit) => unit.replace("@.service", "@*"));

  const start = instances.length > 0 ? `start = ${list(instances)}\n` : "";
  const before = await readText(join(output, name));
  if (before !== undefined && !before.startsWith(header)) {
    if (start !== "") tell(`Note: ${join(output, name)} is not replaced; it needs ${start.trim()}`);
    return [];
  }

  // A unit that the project no longer has must stay owned, or it could not be pruned.
  const former = /^owns = (.*)$/m.exec(before ?? "")?.[1]?.match(/[\w.@*-]+/g) ?? [];
  return [
    {
      name,
      text: `${header}\nowns = ${list([...new Set([...former, ...owns])])}\n${start}`,
      isSecret: false,
    },
  ];
}

/** Writes a file atomically, and returns what to report. */
function replace(file: string, write: (path: string) => void): string {
  const outcome = existsSync(file) ? "updated" : "created";
  const temporary = join(dirname(file), `.${basename(file)}.${process.pid}`);
  try {
    mkdirSync(dirname(file), { recursive: true });
    write(temporary);
    renameDurably(temporary, file);
    return outcome;
  } catch (cause) {
    if (existsSync(temporary)) rmSync(temporary);
    throw new FlotillaError("unit-not-written", `cannot write ${file}`, { cause });
  }
}

async function warnOfFormerUnits({ name: project, files }: Conversion, output: string): Promise<void> {
  for (const name of existsSync(output) ? readdirSync(output) : []) {
    if (!isUnit(name) || !name.startsWith(`${project}-`) || files.some((file) => file.name === name)) {
      continue;
    }

    const text = (await readText(join(output, name))) ?? "";

    // A file that lacks X-ComposeProject= names its project in the description.
    if (
      [`\nX-ComposeProject=${project}\n`, ` of Compose project ${project}\n`].some((line) =>
        text.includes(line),
      )
    ) {
      tell(`Warning: ${join(output, name)} is no longer part of the project; delete it`);
    }
  }
}
