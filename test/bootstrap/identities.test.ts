import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import ssh2 from "ssh2";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { operatorIdentities } from "../../src/bootstrap/login.ts";

test("the key of the command line comes first, then that of the cluster file, else the agent", () => {
  const directory = mkdtempSync(join(tmpdir(), "flotilla-identities-"));
  try {
    const fileOf = (name: string) => {
      writeFileSync(join(directory, name), name);
      return join(directory, name);
    };

    const [given, listed] = [fileOf("given"), fileOf("listed")];
    const env = { SSH_AUTH_SOCK: "/agent" };
    const keyOf = (privateKey: string) => ({ kind: "key", privateKey });
    assert.equal(operatorIdentities({ given, listed }, env), [keyOf("given"), keyOf("listed")]);
    assert.equal(operatorIdentities({ given: undefined, listed }, env), [keyOf("listed")]);

    const agent = { kind: "agent", socket: "/agent" };
    assert.equal(operatorIdentities({ given, listed: undefined }, env).slice(0, 2), [keyOf("given"), agent]);
  } finally {
    rmSync(directory, { recursive: true });
  }
});

test("a key with a passphrase is left to the agent; without one the error says how it gets there", () => {
  const directory = mkdtempSync(join(tmpdir(), "flotilla-identities-"));
  try {
    const sealing = { passphrase: "secret", cipher: "aes256-ctr", rounds: 4 };
    const listed = join(directory, "sealed");
    writeFileSync(listed, ssh2.utils.generateKeyPairSync("ed25519", sealing).private);

    const keys = { given: undefined, listed };
    assert.equal(operatorIdentities(keys, { SSH_AUTH_SOCK: "/agent" }), [
      { kind: "agent", socket: "/agent" },
    ]);
    assert.throws(
      () => operatorIdentities(keys, {}),
      ({ message, at, hint }: Record<string, string>) =>
        /is protected by a passphrase/.test(message ?? "") &&
        at === listed &&
        hint?.endsWith(`ssh-add ${listed}`),
    );
  } finally {
    rmSync(directory, { recursive: true });
  }
});

test.run();
