// Parsers accept values that are nested so deeply that any recursive function would overflow the stack on them.

export const DEPTH_MAX = 100;

export const tooDeep = `values are nested more than ${DEPTH_MAX} levels deep`;

/** Returns the parsed value of a file, and throws if its lists and tables are nested too deeply. */
export function expectShallow<Value>(value: Value, depth = 0): Value {
  if (depth > DEPTH_MAX) throw new Error(tooDeep);
  if (typeof value === "object" && value !== null) {
    for (const item of Object.values(value)) expectShallow(item, depth + 1);
  }

  return value;
}
