// Finds values in [X-Flotilla] that do not mean what their author thinks.

import { type Assignment, positionIn } from "./file.ts";
import { expandSpecifiers } from "./name.ts";
import { commentIn, type OptionContext, section, takesTimeSpan } from "./option.ts";
import { assignmentsIn, fault, listOf } from "./parse-context.ts";
import { parseSystemdSpan, parseTimeSpan } from "./values.ts";

export function findMisreadValues(ctx: OptionContext): void {
  const keys = new Set(assignmentsIn(ctx, section).map(({ key }) => key));
  const assignments = [...keys].flatMap((key) => listOf(ctx, section, key)).sort((a, b) => a.line - b.line);
  const seen = new Map<string, { readonly line: number; readonly text: string }>();

  for (const assignment of assignments) {
    const { key, value, line } = assignment;
    const option = ctx.options.get(key);
    const misread =
      describeComment(ctx, assignment) ??
      option?.describeMisread?.(value) ??
      describeMisreadSpan(ctx, assignment);

    if (misread !== undefined) fault(ctx, line, misread);

    const repeat = option?.isSingleIn?.(ctx) ? undefined : option?.repeat;
    if (repeat === "adds") continue;

    const position = positionIn(ctx.file, line);
    const text = expandSpecifiers(value, ctx.name) ?? value;
    for (const name of repeat?.keysOf(text) ?? [key]) {
      // A drop-in is meant to override. File= and Secret= share their names.
      const slot = JSON.stringify([position.dropIn, repeat?.per ?? "", name]);
      const earlier = seen.get(slot);
      seen.set(slot, { line: position.line, text });
      if (earlier === undefined || (!repeat && earlier.text === text)) continue;

      const rule = repeat ? `takes one value for ${name}` : "takes one value";
      fault(
        ctx,
        line,
        `${key}= ${rule}, so this one replaces the one on line ${earlier.line}; remove one of them`,
      );
    }
  }
}

function describeComment(ctx: OptionContext, assignment: Assignment): string | undefined {
  const comment = commentIn(ctx, assignment);
  return (
    comment && `"${comment}" is part of the value of ${assignment.key}=: a comment must be on its own line`
  );
}

function describeMisreadSpan(ctx: OptionContext, { key, value }: Assignment): string | undefined {
  const ms = takesTimeSpan(ctx.options.get(key)) ? parseTimeSpan(value) : undefined;
  if (ms === undefined || ms === parseSystemdSpan(value)) return undefined;
  return `${key}=${value} is taken as ${ms} ms, unlike in systemd: write at most nine digits and three decimals`;
}
