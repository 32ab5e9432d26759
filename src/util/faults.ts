// Turns the errors of a zod schema into messages for the person who wrote the file or the request.

import type { ZodError } from "zod";

/** The faults that a schema found, each with its place: `machine[0].port: Too small: expected number to be >=1`. */
export const faultsIn = ({ issues }: Pick<ZodError, "issues">): string[] => issues.map(describeFault);

/** Describes one fault. The schema's own messages for missing keys, unknown keys and wrong types are for programmers. */
export function describeFault({ path, message }: ZodError["issues"][number]): string {
  if (message.endsWith("received undefined")) return `${nameKey(path)} is missing`;

  const plain = message
    .replace("Unrecognized key:", "unknown key")
    .replace(/^Invalid input: expected (\w+), received (\w+)$/, "expected type $1, but found $2");
  return path.length === 0 && plain !== message ? plain : `${nameKey(path)}: ${plain}`;
}

/** `machine[1].address`; the second of several has the number 1, as in TOML's own messages. */
const nameKey = (path: readonly PropertyKey[]): string =>
  path.reduce<string>(
    (name, part) => (typeof part === "number" ? `${name}[${part}]` : `${name}${name && "."}${String(part)}`),
    "",
  ) || "(top)";
