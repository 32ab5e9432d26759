import { execFileSync } from "node:child_process";
import { generateKeyPairSync } from "node:crypto";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { keysIn, openStateDirectory, withPassphrase } from "../../src/bootstrap/state-dir.ts";
import { missing, testUnless } from "../needs.ts";

const home = mkdtempSync(join(tmpdir(), "flotilla-"));
const path = join(home, "harbour.flotilla");
test.after(() => rmSync(home, { recursive: true }));

const newKey = () =>
  generateKeyPairSync("ec", {
    namedCurve: "P-256",
    publicKeyEncoding: { type: "spki", format: "pem" },
    privateKeyEncoding: { type: "pkcs8", format: "pem" },
  }).privateKey;

test("with a passphrase no private key lies open, old ones neither, and all are read as before", () => {
  const plain = openStateDirectory(path, "harbour", false);
  assert.equal(keysIn(plain), []);

  const [old, fresh] = [newKey(), newKey()];
  plain.pinHostKey("192.0.2.1:22", "ssh-ed25519 A");
  plain.write("ca.key", old);
  plain.write("ca.crt", "certificate");

  const sealed = withPassphrase(plain, "open sesame");
  sealed.write("operator.key", fresh);

  for (const name of ["ca.key", "operator.key"]) {
    assert.match(readFileSync(join(path, name), "utf8"), /^-----BEGIN ENCRYPTED PRIVATE KEY-----/);
  }

  assert.is(readFileSync(join(path, "ca.crt"), "utf8"), "certificate");
  assert.equal([sealed.read("ca.key"), sealed.read("operator.key")], [old, fresh]);

  plain.unlock();

  const again = openStateDirectory(path, "harbour", false);
  assert.is(withPassphrase(again, "open sesame").read("ca.key"), old);
  assert.throws(() => withPassphrase(again, "wrong").read("ca.key"), /wrong passphrase for this key/);
  again.unlock();
});

testUnless(missing("openssl"))("openssl reads an encrypted key", () => {
  const key = newKey();
  const plain = openStateDirectory(join(home, "other.flotilla"), "other", false);
  plain.pinHostKey("192.0.2.1:22", "ssh-ed25519 A");
  withPassphrase(plain, "open sesame").write("ca.key", key);
  plain.unlock();

  const args = ["pkey", "-in", join(home, "other.flotilla/ca.key"), "-passin"];
  const decrypt = (passphrase) => execFileSync("openssl", [...args, `pass:${passphrase}`], { stdio: "pipe" });
  assert.is(decrypt("open sesame").toString(), key);
  assert.throws(() => decrypt("wrong"), /Command failed/);
});

test.run();
