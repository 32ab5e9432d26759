import "../features.ts";
import { mkdtempSync, rmSync, truncateSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { readBackup } from "../../src/api/client/backup-file.ts";
import { readText } from "../../src/cli/units/local-unit.ts";
import { readDirectorySettings } from "../../src/features/apply/commands/settings.ts";
import { renderArgument } from "../../src/template/settings.ts";
import { describeError, FlotillaError } from "../../src/util/error.ts";
import { decodeSettings, decodeText, readPem, readSettings } from "../../src/util/text-file.ts";

const text = 'name = "Zürich"\n';

const refusal = (bytes: Uint8Array): string => {
  try {
    return decodeText(bytes, "a.toml");
  } catch (error) {
    assert.instance(error, FlotillaError);
    return `${describeError(error)} ${(error as FlotillaError).hint}`;
  }
};

test("UTF-8 is taken; its byte-order mark belongs to a file that is passed on, not to settings", () => {
  const marked = Buffer.from(`\uFEFF${text}`);
  assert.is(decodeText(Buffer.from(text), "a"), text);
  assert.is(decodeText(marked, "a"), `\uFEFF${text}`);
  assert.is(decodeSettings(marked, "a"), text);
  assert.is(decodeSettings(Buffer.from("a\r\nb\rc\n"), "a"), "a\nb\nc\n");
});

test("another encoding is refused, with the file and the remedy", () => {
  const utf16 = Buffer.from(text, "utf16le");
  for (const bytes of [
    utf16,
    Buffer.concat([Buffer.from([0xff, 0xfe]), utf16]),
    Buffer.from(utf16).swap16(),
    Buffer.from("port = 1", "utf16le"),
    Buffer.from(text, "latin1"),
    Buffer.from([0x7f, 0x45, 0x4c, 0x46, 0, 0, 1, 0xff, 0]),
  ]) {
    assert.match(refusal(bytes), /^a\.toml is not UTF-8 text save it as UTF-8/);
  }
});

test("a key is read whatever the comments around it are in, but not as UTF-16", () => {
  const directory = mkdtempSync(join(tmpdir(), "flotilla-"));
  const path = join(directory, "ca.crt");

  const read = (bytes: Buffer) => {
    writeFileSync(path, bytes);
    return readPem(path);
  };

  const pem = "-----BEGIN CERTIFICATE-----\r\nAAAA\r\n-----END CERTIFICATE-----\r\n";
  try {
    assert.is(read(Buffer.from(`\uFEFF${pem}`)), pem);
    assert.match(read(Buffer.from(`# Agência\n${pem}`, "latin1")), pem);
    assert.throws(() => read(Buffer.from(pem, "utf16le")), new RegExp(`${path} is not UTF-8 text`));
  } finally {
    rmSync(directory, { recursive: true });
  }
});

test("every reader refuses an oversized file and names its limit", async () => {
  const directory = mkdtempSync(join(tmpdir(), "flotilla-"));
  const path = join(directory, "huge.service.njk");
  try {
    writeFileSync(path, "x".repeat(256 * 1024));
    assert.is((await readText(path))?.length, 256 * 1024);

    truncateSync(path, 2 ** 30);
    for (const [read, limit] of [
      [readText, "256 KiB"],
      [readPem, "4 MiB"],
      [readDirectorySettings, "4 MiB"],
      [(file) => renderArgument(file, []), "4 MiB"],
      [(file) => renderArgument("redis.service", [], file), "4 MiB"],
      [readBackup, "512 MiB"],
    ]) {
      assert.is(
        await Promise.resolve(path).then(read).catch(describeError),
        `${path} is larger than the limit of ${limit}`,
      );
    }

    assert.throws(() => readSettings("/dev/zero"), /limit of 4 MiB/);
  } finally {
    rmSync(directory, { recursive: true });
  }
});

test.run();
