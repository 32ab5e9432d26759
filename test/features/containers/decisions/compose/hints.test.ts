import { readdirSync, readFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import {
  inTermsOf,
  phrases,
  withComposeKeys,
} from "../../../../../src/features/containers/decisions/compose/hints.ts";

test("every reworded phrase is still part of a message", () => {
  const root = new URL("../../../../../src/", import.meta.url);
  const source = readdirSync(root, { recursive: true, encoding: "utf8" })
    .filter((path) => path.endsWith(".ts") && !path.endsWith("hints.ts"))
    .map((path) => readFileSync(new URL(path, root), "utf8"))
    .join("\n");
  assert.equal(
    phrases.filter(([pattern]) => source.search(pattern) < 0),
    [],
  );
});

test("an option becomes its key, but only for a project", () => {
  const text = "set MachineID=f1 in [X-Fleet], DataBackupInterval= or RESTIC_REPOSITORY=/b";
  assert.is(
    withComposeKeys(text),
    "set x-flotilla.machine: f1, x-flotilla.backup_interval or RESTIC_REPOSITORY=/b",
  );
  assert.is(inTermsOf({ name: "a.service", description: "" }, text), text);
});

test.run();
