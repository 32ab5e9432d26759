import "../../../features.ts";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import type { Client } from "../../../../src/api/client/client.ts";
import { generateQuadletArguments } from "../../../../src/features/containers/commands/quadlet.ts";
import { describeError, FlotillaError } from "../../../../src/util/error.ts";

const directory = mkdtempSync(join(tmpdir(), "flotilla-"));
test.after(() => rmSync(directory, { recursive: true }));
const asked: string[] = [];

const client = {
  call: async (
    _: "POST /v1/quadlet",
    { body: { files } }: { body: { files: readonly { text: string }[] } },
  ) => {
    asked.push(...files.map(({ text }) => text));
    return { units: [], messages: [] };
  },
} as unknown as Client;

const submit = (name: string) =>
  generateQuadletArguments(client, [{ name, path: join(directory, name), template: undefined }]).then(
    () => "taken",
    (error) => `${describeError(error)} ${error instanceof FlotillaError ? error.hint : ""}`,
  );

test("what cannot be taken is said in its own words", async () => {
  writeFileSync(join(directory, "web.container"), "[Container]\nImage=nginx\n");
  writeFileSync(join(directory, "shop.container"), "[Container]\nImage=nginx\nPod=shop.pod\n");
  assert.is(await submit("web.container"), "taken");
  assert.match(await submit("shop.container"), /shop\.container belongs to pod shop\.pod.*Pod=/);
  assert.match(await submit("wbe.container"), /file .*wbe\.container does not exist/);
  assert.match(await submit("web@1.container"), /submit web@\.container/);
});

test("the generator gets lines as it reads them, however an editor saved the files", async () => {
  asked.length = 0;
  mkdirSync(join(directory, "saved.container.d"));
  writeFileSync(join(directory, "saved.container"), "\uFEFF[Container]\r\nExec=a \\\r\n  b\r\n");
  writeFileSync(join(directory, "saved.container.d/x.conf"), "\uFEFF[Container]\r\n");
  assert.is(await submit("saved.container"), "taken");
  assert.equal(asked, ["[Container]\nExec=a \\\n  b\n", "[Container]\n"]);
});

test.run();
