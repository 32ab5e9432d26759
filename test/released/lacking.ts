/**
 * What of `before` is not in `now`, by its place: what is more there is none of its business. Rows are compared in their
 * order.
 */
export function lacking(before: unknown, now: unknown, at = ""): string[] {
  if (typeof before !== "object" || before === null) {
    return before === now ? [] : [`${at}: ${JSON.stringify(now)}, was ${JSON.stringify(before)}`];
  }

  if (typeof now !== "object" || now === null) return [`${at}: ${JSON.stringify(now)}`];

  return Object.entries(before).flatMap(([name, each]) =>
    lacking(each, (now as Record<string, unknown>)[name], `${at}/${name}`),
  );
}
