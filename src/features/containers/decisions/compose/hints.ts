import { FlotillaError } from "../../../../util/error.ts";
import { type Described, projectOf } from "../../options/compose.ts";

/** What a Compose project has in place of an option of a unit file. */
const equivalents = [
  ["HealthStartPeriod=", "healthcheck.start_period"],
  ["MachineMetadata=", "x-flotilla.metadata"],
  ["MachineID=", "x-flotilla.machine"],
  ["FailoverDelay=", "x-flotilla.failover_delay"],
  ["MaxDataLoss=", "x-flotilla.max_data_loss"],
  ["DataInterval=", "x-flotilla.interval"],
  ["DataBackup=", "x-flotilla.backup"],
  ["Secret=auth.json", "auth.json beside the Compose file"],
] as const;

export const withComposeKeys = (text: string): string =>
  equivalents.reduce(
    (result, [option, key]) =>
      result.replace(new RegExp(`\\b${option}(\\w?)`, "g"), (_, value) => (value ? `${key}: ${value}` : key)),
    text,
  );

/** A message about a unit, in the terms of the file that its user has written. */
export const inTermsOf = (unit: Described | undefined, text: string): string =>
  unit && projectOf(unit) !== undefined ? withComposeKeys(text) : text;

/** Rethrows an error, with its hint in the terms of the unit that it is about. */
export const rethrowFor =
  (units: readonly { readonly unit: Described }[]) =>
  (error: unknown): never => {
    if (!(error instanceof FlotillaError) || error.hint === undefined) throw error;
    const { code, message, at, cause } = error;
    const hint = inTermsOf(units.find(({ unit }) => unit.name === at)?.unit, error.hint);
    throw hint === error.hint ? error : new FlotillaError(code, message, { at, cause, hint });
  };
