// Shows the files that a user submits to systemd on one machine, before anything changes. systemd runs a unit without the
// lines that it cannot read: with `user=nobody`, as root.

import { maskUrlCredentials } from "../../../util/error.ts";
import { type FileWarning, filesToVerify } from "../../machine/systemd/verify.ts";
import { refuseFaults } from "../../unit/parse-context.ts";
import { untilObserved } from "../first-observation.ts";
import type { Leader } from "../leader.ts";
import { type GivenUnit, refuseNewFaults } from "./given-unit.ts";
import { mapInTurns } from "./turns.ts";

/** Larger requests are not verified, because their files are generated rather than written by hand. */
const UNITS_MAX = 300;

/**
 * Refuses new files with a line that systemd would drop, and returns its other warnings. If no machine can check the files,
 * there are none.
 * @throws FlotillaError `unit-file-invalid`
 */
export async function verifyGiven(
  leader: Leader,
  units: readonly GivenUnit[],
): Promise<readonly FileWarning[]> {
  if (units.length > UNITS_MAX) return [];

  await untilObserved(leader);
  const warnings = await askAnyMachine(leader, units);
  if (warnings.some(({ isFault }) => isFault)) await refuseDropped(leader, units, warnings);
  return warnings.filter(({ isFatal }) => !isFatal);
}

/** As verifyGiven, for any number of units, since the requests of a dry run may each be small enough to be checked. */
export async function verifyInParts(
  leader: Leader,
  units: readonly GivenUnit[],
): Promise<readonly FileWarning[]> {
  const warnings: FileWarning[] = [];
  for (let start = 0; start < units.length; start += UNITS_MAX) {
    warnings.push(...(await verifyGiven(leader, units.slice(start, start + UNITS_MAX))));
  }

  return warnings;
}

async function askAnyMachine(leader: Leader, units: readonly GivenUnit[]): Promise<readonly FileWarning[]> {
  // The submission itself refuses what cannot be read.
  const files = await mapInTurns(leader, units, ({ name, text, files }) =>
    filesToVerify(name, text, files),
  ).catch(() => undefined);
  if (!files) return [];

  for (const machine of leader.view.state.machines.keys()) {
    try {
      const warnings = await leader.controllers.get(machine)?.link?.verifyUnits(files.flat());
      if (warnings) return warnings;
    } catch {
      // The next machine may be able to check them.
    }
  }

  return [];
}

/** A file that the cluster has under any name is accepted, so that a stored unit can still be started, scaled and renamed. */
async function refuseDropped(
  leader: Leader,
  units: readonly GivenUnit[],
  warnings: readonly FileWarning[],
): Promise<void> {
  const stored = new Set(
    [...leader.view.state.units.values()].flatMap((unit) =>
      [unit, ...(unit.files ?? []).filter(({ kind }) => kind === "drop-in")].map(({ text }) => text),
    ),
  );

  const newFiles = new Set(
    units.flatMap(({ name, text, files = [] }) =>
      [{ name, text }, ...files.map((file) => ({ name: `${name}.d/${file.name}`, text: file.text }))]
        .filter((file) => !stored.has(file.text))
        .map((file) => file.name),
    ),
  );

  const faults = warnings.filter(({ name, isFault }) => isFault && newFiles.has(name));
  if (faults.length === 0) return;

  // Our own parser explains the faults that it knows better.
  await refuseNewFaults(leader, units);

  // The instances of a template repeat its faults.
  const distinct = new Map(faults.reverse().map((fault) => [`${fault.line} ${fault.message}`, fault]));
  refuseFaults(
    [...distinct.values()].reverse().map(({ name, line, message }) => ({
      at: `${name}:${line}`,
      message: `correct or remove this line, which systemd would ignore: ${maskUrlCredentials(message)}`,
      code: "fault",
    })),
  );
}
