// systemd skips what it does not understand, and Flotilla reads only its own two sections. A line in the wrong place is
// therefore read by nobody: Data= under [X-Flotila] would protect nothing. This file finds such lines.

import { isTypoOf, mostSimilar } from "../../util/similar.ts";
import type { Assignment } from "./file.ts";
import { fleetKeys } from "./fleet.ts";
import type { OptionContext } from "./option.ts";
import { assignmentsIn, fault } from "./parse-context.ts";

export function findMisplacedLines(ctx: OptionContext): void {
  for (const entry of ctx.file.entries) {
    const { kind, line, text } = entry;
    if (kind === "assignment") checkAssignment(ctx, entry);
    if (kind === "section") checkSection(ctx, /\[(.*)\]/.exec(text)?.[1] ?? "", line);
    if (kind === "stray" && text.includes("=")) {
      fault(ctx, line, "systemd ignores settings before the first section: move the line into its section");
    }
  }
}

/** The sections that have the option. After=, Conflicts= and OnFailure= also exist in systemd. */
const sectionsOf = (ctx: OptionContext, key: string): string[] => [
  ...(/^(After|Conflicts|OnFailure)$/.test(key) ? ["Unit"] : []),
  ...(ctx.options.has(key) ? ["X-Flotilla"] : []),
  ...(fleetKeys.includes(key) ? ["X-Fleet"] : []),
];

/** Any other section may belong to a program whose options are named like ours, as Quadlet's Secret= is. */
const knownSection = /^(Unit|Install|Service|Socket|Timer|Path|Mount|Automount|Swap|Slice|X-Fleet)$/;

function checkAssignment(ctx: OptionContext, { section, key, value, line, text }: Assignment): void {
  const sections = sectionsOf(ctx, key);
  if (sections.length > 0 && !sections.includes(section) && knownSection.test(section)) {
    fault(ctx, line, `${key}= is ignored in [${section}]: move it to [${sections.join("] or [")}]`);
  }

  // Both halves of the URL escape in caf%c3%a9 are valid specifiers, so systemd says nothing.
  if (key === "Environment" && /%[c-f][\da-f]%[89ab][\da-f]/i.test(value.replaceAll("%%", ""))) {
    fault(
      ctx,
      line,
      "systemd would expand the URL escapes in Environment= as specifiers: write each % as %%",
    );
  }

  // A backslash that continues its line is not part of the value.
  if (/(?<!\\)(\\\\)*\\$/.test(value) && /\\[ \t]+[\r\n]*$/.test(text)) {
    fault(
      ctx,
      line + text.trimEnd().split("\n").length - 1,
      "white space after the backslash keeps the line from being continued: make the backslash its last character",
    );
  }
}

/** Other programs have X- sections too, so a name such as X-Feed counts as ours only if the section has one of our options. */
function checkSection(ctx: OptionContext, section: string, line: number): void {
  if (knownSection.test(section) || section === "X-Flotilla") return;

  const name = section.toLowerCase().replace(/^\s*x|[-_\s]/g, "");
  const hasOurOption = (): boolean => assignmentsIn(ctx, section).some(({ key }) => sectionsOf(ctx, key)[0]);

  for (const ours of ["Fleet", "Flotilla"]) {
    const word = ours.toLowerCase();
    const isSimilar =
      name.startsWith(word) || (name.startsWith("f") && mostSimilar(name, [word]) !== undefined);
    if (!isTypoOf(name, word) && !(isSimilar && hasOurOption())) continue;

    const isOnlyCase = section.toLowerCase() === `x-${word}`;
    const advice = isOnlyCase
      ? `section names are case-sensitive; use [X-${ours}]`
      : `did you mean [X-${ours}]?`;
    fault(ctx, line, `[${section}] is ignored: ${advice}`);
  }
}
