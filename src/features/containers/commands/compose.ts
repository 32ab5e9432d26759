// Prepares a Compose project for `flotillactl apply`. It converts the project, builds its images, and writes the units
// to a temporary directory, which the apply then reads like any other. ../decisions/compose has the conversion.

import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import type { UnitView } from "../../../api/contract/unit.ts";
import { onExit } from "../../../cli/exit.ts";
import type { Session } from "../../../cli/session.ts";
import { expectDistinctFiles } from "../../../util/file-identity.ts";
import { judgeChange, type Pruning } from "../decisions/compose/changes.ts";
import type { Conversion } from "../decisions/compose/convert.ts";
import type { Finding } from "../decisions/compose/findings.ts";
import { refuseForeignUnits } from "../decisions/names.ts";
import { findKeysInContext, findKeysInOtherContexts } from "./cluster-keys.ts";
import { buildImages, findSecretsInOtherContexts } from "./compose-build.ts";
import { listArchives, refuseFindings, writeArchive } from "./compose-files.ts";
import { findSecretFiles } from "./secret-files.ts";

export { convertIn, filesIn } from "./compose-files.ts";

/** A project whose images are built, and whose files are in a temporary directory until the process ends. */
export interface StagedProject {
  readonly directory: string;
  readonly warnings: readonly Finding[];
  /** Replaces the units by those of another conversion with the same builds and archives. @throws FlotillaError `compose-invalid` */
  revise(conversion: Conversion): StagedProject;
}

interface Staging extends Pruning {
  readonly dryRun?: boolean | undefined;
  /** Secret files that neither a project nor a unit file names. */
  readonly otherSecrets: readonly string[];
}

/** Prepares a project for `apply`. `known` are the units of the cluster. @throws FlotillaError `compose-invalid`, `compose-build` */
export async function stageProject(
  directory: string,
  conversion: Conversion,
  known: readonly UnitView[],
  { client, signal }: Pick<Session, "client" | "signal">,
  { dryRun, otherSecrets, ...pruning }: Staging,
): Promise<StagedProject> {
  const { listings, findings: ofArchives } = listArchives(directory, conversion);
  const contexts = conversion.builds.flatMap(({ context, otherContexts }) => [
    ".",
    context,
    ...otherContexts.values(),
  ]);
  const secretFiles = [
    ...otherSecrets,
    ...conversion.secretFiles.map((path) => resolve(directory, path)),
    ...[...new Set(contexts.map((path) => resolve(directory, path)))].flatMap((context) =>
      findSecretFiles(context, "build"),
    ),
  ];

  const ofBuilds = conversion.builds.flatMap((build) => [
    ...findKeysInContext(directory, build),
    ...findKeysInOtherContexts(directory, build),
    ...findSecretsInOtherContexts(directory, build, secretFiles),
  ]);

  const judge = (one: Conversion): Finding[] => {
    // A migration checks the project and fetches its images while Docker still runs it, and imports the volumes afterwards.
    const own = one.findings.map(
      (finding): Finding =>
        dryRun && finding.topic === "unimported" ? { ...finding, kind: "warning" } : finding,
    );

    const findings = [...own, ...ofArchives, ...ofBuilds];
    refuseFindings(findings, "error", "missing");

    // Only a complete conversion can be compared.
    findings.push(...judgeChange(one, known, directory, pruning));
    refuseFindings(findings, "error");
    return findings;
  };

  const findings = judge(conversion);
  refuseForeignUnits(conversion.name, conversion.units, known);

  const staged = mkdtempSync(join(tmpdir(), "flotilla-compose-"));
  onExit(() => rmSync(staged, { recursive: true, force: true }));

  // The secrets are written last, so that a build that is killed leaves none behind.
  const ofPlatforms = await buildImages({ client, signal }, conversion, known, {
    directory,
    scratch: staged,
    secretFiles,
  });

  for (const listing of listings) writeArchive(listing, join(staged, listing.name));

  const write = ({ files }: Conversion, warnings: readonly Finding[]): StagedProject => {
    for (const { name, text } of files) writeFileSync(join(staged, name), text, { mode: 0o600 });
    expectDistinctFiles(
      staged,
      files.map(({ name }) => name),
    );

    return {
      directory: staged,
      warnings: [...warnings, ...ofPlatforms],
      revise: (next) => write(next, judge(next)),
    };
  };

  return write(conversion, findings);
}
