import { FlotillaError } from "../../util/error.ts";
import { commentIn } from "./comment.ts";
import { flotillaOption } from "./flotilla-option-table.ts";
import { assignmentsIn, type Item, lastOf, type ParseContext, placeOf } from "./parse-context.ts";

/** Reads one option of `[X-Flotilla]`. An empty value resets it. @throws FlotillaError `flotilla-option-invalid` */
export function readOption<T>(
  ctx: ParseContext,
  key: string,
  parse: (text: string) => T | undefined,
): T | undefined {
  const item = lastOf(ctx, "X-Flotilla", key);
  if (!item) return undefined;
  const value = parse(item.text);
  if (value !== undefined) return value;
  throw notUnderstood(ctx, key, item, flotillaOption(key)?.example ?? "");
}

/** Reads the items of an option that may be given several times; `nameOf` says which of them replace earlier ones. */
export function readEach<T>(
  ctx: ParseContext,
  key: string,
  items: readonly Item[],
  {
    parse,
    nameOf,
    example,
  }: { parse(text: string): T | undefined; nameOf(value: T): string; example: string },
): T[] {
  const values = items.flatMap((item) => {
    const value = parse(item.text);
    // A template's option may be valid only for its instances.
    if (value === undefined && !ctx.name.isTemplate) throw notUnderstood(ctx, key, item, example);
    return value ?? [];
  });
  return [...new Map(values.map((value) => [nameOf(value), value])).values()];
}

const notUnderstood = (
  ctx: ParseContext,
  key: string,
  { text, line }: Item,
  example: string,
): FlotillaError => invalidOption(ctx, line, `invalid value: ${key}=${text}`, `for example ${example}`);

export const invalidOption = (
  ctx: ParseContext,
  line: number,
  message: string,
  hint: string,
): FlotillaError => {
  const assignment = assignmentsIn(ctx, "X-Flotilla").find((one) => one.line === line);
  const hasComment = assignment !== undefined && commentIn(assignment) !== undefined;
  return new FlotillaError("flotilla-option-invalid", message, {
    at: placeOf(ctx, line),
    hint: hasComment ? `a comment must be on its own line; ${hint}` : hint,
  });
};
