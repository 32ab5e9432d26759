import { features, firstFormat } from "../format.ts";
import { parseBoolean } from "./boolean.ts";
import { flotillaOption } from "./flotilla-option-table.ts";
import { assignmentsIn, listOf, type ParseContext } from "./parse-context.ts";
import { expandSpecifiers } from "./specifier.ts";
import { parseEarlierSpan } from "./time-span.ts";

const section = "X-Flotilla";

export const takesTimeSpan = (key: string): boolean => /\bTIME\b/.test(flotillaOption(key)?.value ?? "");

/** The format that the spelling of a unit's options needs. A member of an earlier format would refuse the unit, and stop at it. */
export function formatOfSpellings(ctx: ParseContext): number {
  const keys = new Set(assignmentsIn(ctx, section).map(({ key }) => key));
  const isNewer = (key: string): boolean => {
    const values = listOf(ctx, section, key).flatMap(({ value }) => expandSpecifiers(value, ctx.name) ?? []);
    if (key === "File" || key === "Secret")
      return values.some((value) => /(^|\s)\.|:[0-7]{3}(\s|$)/.test(value.replace(/["']/g, "")));
    const last = values.at(-1);
    if (last === undefined) return false;
    if (key === "DataBackup" || key === "DataStandby") return parseBoolean(last) === false;
    return takesTimeSpan(key) && last !== "infinity" && parseEarlierSpan(last) === undefined;
  };
  return [...keys].some(isNewer) ? features["systemd-spellings"] : firstFormat;
}
