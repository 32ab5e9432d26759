// Somebody who has no cluster yet, or cannot reach it, still wants to know of a mistake in the directory. This file checks
// what can be checked without the cluster.

import { parseUnitArgument } from "../../../cli/arguments/unit-args.ts";
import { isRefusal } from "../../../cli/exit.ts";
import { tellError } from "../../../cli/output/terminal.ts";
import { readLocalUnit } from "../../../cli/units/local-unit.ts";
import { refuseFaults } from "../../../core/unit/parse-context.ts";
import { composeFilesIn, convertIn, refuseFindings } from "../../containers/commands/compose-files.ts";
import { isQuadlet } from "../../containers/options.ts";
import { createBoundary, readTree } from "./directory.ts";

/** Prints the first mistake in the unit files or the Compose file of a directory, if there is one. */
export async function tellMistakeIn(
  directory: string,
  allowed: readonly string[],
  envFile?: readonly string[],
): Promise<void> {
  try {
    await checkFiles(directory, allowed, envFile);
  } catch (error) {
    if (!isRefusal(error)) throw error;
    tellError(error);
  }
}

async function checkFiles(
  directory: string,
  allowed: readonly string[],
  envFile?: readonly string[],
): Promise<void> {
  const [composeFile] = composeFilesIn(directory, envFile);
  if (composeFile !== undefined) {
    const { findings } = convertIn(directory, composeFile, createBoundary([directory, ...allowed]), {
      envFile,
    });
    return refuseFindings(findings, "error");
  }

  // Only a machine's Podman can read a Quadlet file.
  const tree = await readTree(directory, allowed);
  const units = tree.units.map(parseUnitArgument).filter(({ name }) => !isQuadlet(name));

  for (const unit of units) {
    const file = { text: (await tree.read(unit.path)) ?? "", source: unit.path };

    // A secret that the directory lacks may be in the cluster.
    const local = await readLocalUnit(unit, file, () => unit.name, tree.read, tree.expectInside);
    refuseFaults(local.unit.warnings);
  }
}
