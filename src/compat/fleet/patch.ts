import { z } from "zod";
import type { MetadataChange } from "../../core/cluster/machines.ts";
import { FlotillaError } from "../../util/error.ts";
import { foldKeys } from "./contract.ts";

const VALUE_LENGTH_MAX = 1024;
const OPERATIONS_MAX = 1000;

/** A value is a string in fleet's documentation, and an object in its program. */
const value = z.union([z.string(), z.preprocess(foldKeys, z.object({ value: z.string() }))]);
const operations = z
  .array(z.preprocess(foldKeys, z.object({ op: z.string(), path: z.string(), value: value.optional() })))
  .max(OPERATIONS_MAX);

/**
 * Reads changes of metadata from a list like JSON Patch: `[{op: add|replace|remove, path: /ID/metadata/KEY, value}]`. Throws
 * "patch-invalid", with fleet's words.
 */
export function readPatch(body: unknown): MetadataChange[] {
  return operations.parse(body).map(({ op, path, value }) => {
    if (op !== "add" && op !== "remove" && op !== "replace")
      throw invalid("invalid op: expect add, remove, or replace");
    const [, machine, key] = /^\/([^/]+)\/metadata\/([A-Za-z0-9_.-]+)$/.exec(path) ?? [];
    if (machine === undefined || key === undefined) throw invalid("machine metadata path invalid");
    if (op === "remove") return { machine, key, value: null };
    const text = typeof value === "string" ? value : (value?.value ?? "");
    if (text === "") throw invalid("invalid value: add and replace require a value");
    if (text.length > VALUE_LENGTH_MAX || /\p{Cc}/u.test(text))
      throw invalid(
        `invalid value: at most ${VALUE_LENGTH_MAX} characters, none of them a control character`,
      );
    return { machine, key, value: text };
  });
}

const invalid = (message: string) =>
  new FlotillaError("patch-invalid", message, {
    hint: 'write [{"op": "replace", "path": "/MACHINE/metadata/KEY", "value": "VALUE"}]',
  });
