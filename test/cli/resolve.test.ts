import "../features.ts";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import type { Client } from "../../src/api/client/client.ts";
import { parseUnitArgument } from "../../src/cli/arguments/unit-args.ts";
import { resolveUnits } from "../../src/cli/units/resolve.ts";

const directory = mkdtempSync(join(tmpdir(), "flotilla-"));
test.after(() => rmSync(directory, { recursive: true }));
const text = "[Service]\nExecStart=/bin/x\n";
const names = ["a.service", "b@1.service"];

const client = {
  units: async () => ({ revision: 1, units: names.map((name) => ({ name, text, isDestroyed: false })) }),
} as unknown as Client;

const resolve = (argument: string) =>
  resolveUnits(client, [parseUnitArgument(argument)], false).then(
    ([unit]) => unit?.local?.source ?? "the cluster's",
    (error) => error.code,
  );

test("who names a directory means a file in it, whatever the cluster knows", async () => {
  assert.is(await resolve("a.service"), "the cluster's");
  assert.is(await resolve(`${directory}/a.service`), "file-missing");

  writeFileSync(join(directory, "a.service"), text);
  assert.is(await resolve(`${directory}/a.service`), join(directory, "a.service"));
  assert.is(await resolve(`${directory}/b@1.service`), "file-missing");

  writeFileSync(join(directory, "b@.service"), text);
  assert.is(await resolve(`${directory}/b@1.service`), "the cluster's");
});

test("--replace with the path of an instance uses the edited template beside it", async () => {
  names.push("c@.service", "c@1.service");
  const edited = "[Service]\nExecStart=/bin/y\n";
  writeFileSync(join(directory, "c@.service"), edited);

  const textOf = async (argument, isReplacing) =>
    (await resolveUnits(client, [parseUnitArgument(argument)], isReplacing))[0].local.unit.text;

  assert.is(await textOf(`${directory}/c@1.service`, true), edited);
  assert.is(await textOf("c@1.service", true), text);
  assert.is(await textOf(`${directory}/c@2.service`, false), text);
});

test.run();
