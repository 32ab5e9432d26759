import type { Leader } from "../../core/leader/leader.ts";
import type { Submitted } from "../../core/leader/requests/submit.ts";
import { type FileWarning, filesToVerify } from "../../core/machine/systemd/verify.ts";
import type { SubmitRequest } from "../contract/unit.ts";

/** Most units that are checked: nobody typed more of them by hand. */
const UNITS_MAX = 300;

/**
 * Asks a machine's systemd what it does not understand in submitted files. systemd ignores a misspelt option, so its author
 * should know. These are only warnings: if no machine can check the files, there are none. Never rejects.
 */
export async function verifyGiven(
  { view, controllers }: Pick<Leader, "view" | "controllers">,
  units: SubmitRequest["units"],
): Promise<readonly FileWarning[]> {
  if (units.length > UNITS_MAX) return [];
  const files = units.flatMap(({ name, text, files }) => filesToVerify(name, text, files));
  for (const machine of view.state.machines.keys())
    try {
      const complaints = await controllers.get(machine)?.link?.verifyUnits(files);
      if (complaints) return complaints.filter(({ isFatal }) => !isFatal);
    } catch {
      // The next machine may be able to check them.
    }
  return [];
}

/** As verifyGiven, for any number of units, since the requests of a dry run may each be small enough to be checked. */
export async function verifyInParts(
  ...[leader, units]: Parameters<typeof verifyGiven>
): Promise<readonly FileWarning[]> {
  const complaints: FileWarning[] = [];
  for (let start = 0; start < units.length; start += UNITS_MAX)
    complaints.push(...(await verifyGiven(leader, units.slice(start, start + UNITS_MAX))));
  return complaints;
}

/** Adds a machine's complaints about submitted files to the warnings of their units. */
export const withFileWarnings = (
  submitted: readonly Submitted[],
  complaints: readonly FileWarning[],
): readonly Submitted[] =>
  submitted.map((unit) => {
    const isOfUnit = ({ name }: FileWarning) => name === unit.name || name.startsWith(`${unit.name}.d/`);
    const more = complaints
      .filter(isOfUnit)
      .map(({ name, ...rest }) => (name === unit.name ? rest : { dropIn: name, ...rest }));
    return { ...unit, warnings: [...unit.warnings, ...more] };
  });
