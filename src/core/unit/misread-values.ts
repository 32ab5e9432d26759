import { parseAddress } from "../../features/addresses/options/address.ts";
import { commentIn } from "./comment.ts";
import type { Assignment } from "./file.ts";
import type { FlotillaOption, ValueKey } from "./fleet-option-table.ts";
import { flotillaOption } from "./flotilla-option-table.ts";
import { assignmentsIn, lastOf, listOf, type ParseContext, warn } from "./parse-context.ts";
import { expandSpecifiers } from "./specifier.ts";
import { takesTimeSpan } from "./spellings.ts";
import { parseSystemdSpan, parseTimeSpan } from "./time-span.ts";
import { positionIn } from "./with-drop-ins.ts";
import { splitWords } from "./words.ts";

const section = "X-Flotilla";

/**
 * Warns of values in `[X-Flotilla]` that do not mean what their author probably thinks. They cannot be errors, because every member
 * parses stored units again, and earlier releases accepted them.
 */
export function warnOfMisreadValues(ctx: ParseContext): void {
  const keys = new Set(assignmentsIn(ctx, section).map(({ key }) => key));
  const assignments = [...keys].flatMap((key) => listOf(ctx, section, key)).sort((a, b) => a.line - b.line);
  const seen = new Map<string, number>();
  for (const assignment of assignments) {
    const { key, value, line } = assignment;
    const surplus = describeSurplus(assignment) ?? describeMisreadSpan(assignment);
    if (surplus !== undefined) warn(ctx, line, surplus);

    const repeat = repeatOf(ctx, key);
    if (repeat === "adds") continue;
    const position = positionIn(ctx.file, line);
    const text = expandSpecifiers(value, ctx.name) ?? value;
    for (const name of repeat === "replaces" ? [key] : keysIn[repeat.per](text)) {
      // A drop-in is meant to override. File= and Secret= share their names.
      const slot = JSON.stringify([position.dropIn, repeat === "replaces" ? "" : repeat.per, name]);
      const earlier = seen.get(slot);
      seen.set(slot, position.line);
      if (earlier === undefined) continue;
      const rule = repeat === "replaces" ? "takes one value" : `takes one value for ${name}`;
      warn(ctx, line, `${key}= ${rule}, so this one replaces the one on line ${earlier}; remove one of them`);
    }
  }
}

function repeatOf(ctx: ParseContext, key: string): FlotillaOption["repeat"] {
  // A replica set has one directory.
  if (key === "Data" && lastOf(ctx, section, "PrimaryHook")) return "replaces";
  return flotillaOption(key)?.repeat ?? "replaces";
}

const wordsIn = (text: string): string[] => splitWords(text, "keep") ?? [];
const firstWordOf = (text: string): string[] => text.split(/\s/, 1);
const namesBefore = (separator: string) => (text: string) =>
  wordsIn(text).flatMap((word) => word.split(separator, 1));

const keysIn: Readonly<Record<ValueKey, (text: string) => string[]>> = {
  address: (text) => [parseAddress(text)?.ip ?? text],
  file: namesBefore(":"),
  "name and protocol": (text) => wordsIn(text.toLowerCase()).map((word) => word.replace(/:\d+(\/tcp)?/, "")),
  period: namesBefore("="),
  role: firstWordOf,
  step: firstWordOf,
  variable: namesBefore("="),
};

/** Text that was probably not meant as a part of the value. A repository is not quoted, because it may contain a password. */
function describeSurplus(assignment: Assignment): string | undefined {
  const { key, value } = assignment;
  const comment = commentIn(assignment);
  if (comment !== undefined)
    return `"${comment}" is part of the value of ${key}=: a comment must be on its own line`;
  if (key === "Data" && /\s|[,:;]\//.test(value))
    return `"${value}" is taken as the name of one directory: each directory needs its own Data= line`;
  if (key === "DataBackup" && /\s/.test(value))
    return "the value of DataBackup= is taken as the name of one repository, including its spaces";
  return undefined;
}

function describeMisreadSpan({ key, value }: Assignment): string | undefined {
  const ms = takesTimeSpan(key) ? parseTimeSpan(value) : undefined;
  if (ms === undefined || ms === parseSystemdSpan(value)) return undefined;
  return `${key}=${value} is taken as ${ms} ms, unlike in systemd: write at most nine digits and three decimals`;
}
