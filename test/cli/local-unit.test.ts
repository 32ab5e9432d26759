import "../features.ts";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { hasSecrets, instanceOf, readLocalUnit } from "../../src/cli/units/local-unit.ts";
import { FlotillaError } from "../../src/util/error.ts";

const service = "[Service]\nExecStart=/bin/x\n";

async function within<T>(files: Readonly<Record<string, string>>, run: (directory: string) => Promise<T>) {
  const directory = mkdtempSync(join(tmpdir(), "flotilla-units-"));
  try {
    for (const [name, text] of Object.entries(files)) {
      mkdirSync(dirname(join(directory, name)), { recursive: true });
      writeFileSync(join(directory, name), text, "latin1");
    }

    return await run(directory);
  } finally {
    rmSync(directory, { recursive: true });
  }
}

test("an instance has its template's drop-ins, below those of its own directory", () =>
  within(
    {
      "app@.service.d/10-a.conf": "[Service]\nNice=1\n",
      "app@.service.d/20-b.conf": "[Service]\nNice=2\n",
      "app@1.service.d/20-b.conf": "[Service]\nNice=3\n",
      "app@1.service.d/README": "not a drop-in",
    },
    async (directory) => {
      const text = { text: service, source: join(directory, "app@.service") };
      const { files } = await readLocalUnit(
        { name: "app@1.service", template: { name: "app@.service" } },
        text,
      );
      assert.equal(
        files.map(({ name, text }) => [name, text.trim().at(-1)]),
        [
          ["10-a.conf", "1"],
          ["20-b.conf", "3"],
        ],
      );
    },
  ));

test("files are those that the unit names, also in a drop-in; a missing one, and one that is no text, is an error", () =>
  within(
    { "x.service.d/a.conf": "[X-Flotilla]\nSecret=key\n", "a.env": "A=1\n", key: "k", bin: "\xff\xfe" },
    async (directory) => {
      const read = (more: string) =>
        readLocalUnit(
          { name: "x.service", template: undefined },
          { text: `${service}[X-Flotilla]\n${more}\n`, source: join(directory, "x.service") },
        );

      const local = await read("File=a.env");
      assert.equal(
        local.unit.attachments.map(({ name, isSecret }) => [name, isSecret]),
        [
          ["a.conf", false],
          ["a.env", false],
          ["key", true],
        ],
      );
      assert.ok(hasSecrets(local));

      const codeOf = (error: unknown) => (error instanceof FlotillaError ? error.code : error);
      assert.is(await read("File=b.env").catch(codeOf), "attachment-missing");
      assert.is(await read("File=bin").catch(codeOf), "file-not-text");
    },
  ));

test("an instance of a template in the cluster gets its files there, since a secret cannot be read back", () => {
  const files = [{ kind: "file", name: "key", mode: 0o600, isSecret: true }] as const;
  const template = { name: "app@.service", text: `${service}[X-Flotilla]\nSecret=key\n`, files };
  const local = instanceOf("app@1.service", template as unknown as Parameters<typeof instanceOf>[1]);
  assert.is(local.filesOf, "app@.service");
  assert.equal(local.files, []);
  assert.ok(hasSecrets(local));
});

test.run();
