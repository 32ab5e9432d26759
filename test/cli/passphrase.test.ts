import { generateKeyPairSync } from "node:crypto";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { findPassphrase } from "../../src/cli/connection/passphrase.ts";
import { FlotillaError } from "../../src/util/error.ts";
import { sealKey } from "../../src/util/private-key.ts";

const home = mkdtempSync(join(tmpdir(), "flotilla-"));
test.after(() => rmSync(home, { recursive: true }));
const file = join(home, "passphrase");
const signal = new AbortController().signal;

const { privateKey } = generateKeyPairSync("ed25519", {
  publicKeyEncoding: { type: "spki", format: "pem" },
  privateKeyEncoding: { type: "pkcs8", format: "pem" },
});

const key = { pem: sealKey(privateKey, "Öffne dich"), at: "operator.key" };

test("a passphrase is the same however an editor saved its file", async () => {
  for (const text of [
    "Öffne dich",
    "Öffne dich\n",
    "Öffne dich\r\n",
    "\uFEFFÖffne dich\r\n",
    "Öffne dich\nnote",
  ]) {
    writeFileSync(file, text);
    assert.is(await findPassphrase(key, file, signal), "Öffne dich", JSON.stringify(text));
  }
});

test("one in another encoding is refused: keys encrypted with it would not open later", async () => {
  const refusal = async (bytes: Buffer) => {
    writeFileSync(file, bytes);
    const error = await findPassphrase(undefined, file, signal).catch((thrown) => thrown);
    assert.instance(error, FlotillaError);
    return `${error.message}; ${error.hint}`;
  };

  assert.match(await refusal(Buffer.from("Öffne dich\n", "latin1")), `${file} is not UTF-8 text`);
  assert.match(await refusal(Buffer.from("\uFEFFopen\r\n", "utf16le")), `${file} is not UTF-8 text`);
  assert.match(await refusal(Buffer.from("\n")), "the first line of the passphrase file is empty");
});

test.run();
