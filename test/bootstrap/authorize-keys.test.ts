import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { authorizeKeys } from "../../src/bootstrap/operations.ts";
import { localConnection } from "./local-connection.ts";

const home = mkdtempSync(join(tmpdir(), "flotilla-"));
test.after(() => rmSync(home, { recursive: true }));

test("the keys of others stay as they are, byte for byte, in whatever encoding their comments are", async () => {
  const file = join(home, ".ssh/authorized_keys");
  const others = Buffer.from("ssh-ed25519 AAAA1 M\xfcller\r\nssh-ed25519 AAAA2 J\xc3\xbcrgen\n", "latin1");
  mkdirSync(join(home, ".ssh"));
  writeFileSync(file, others);

  const keys = [{ key: "ssh-ed25519 AAAA3", comment: "flotilla harbour m1" }];
  await authorizeKeys(localConnection("ops", ["env", `HOME=${home}`]), keys);

  const added = Buffer.from("ssh-ed25519 AAAA3 flotilla harbour m1\n");
  assert.is(readFileSync(file, "latin1"), Buffer.concat([others, added]).toString("latin1"));
});

test("a command that gets only a part of its input, or none, leaves the keys", async () => {
  const [file, before] = [join(home, ".ssh/authorized_keys"), "ssh-ed25519 AAAA1 operator\n"];
  mkdirSync(join(home, ".ssh"), { recursive: true });
  writeFileSync(file, before);

  for (const bytes of [0, 10]) {
    const shell = [
      "env",
      `HOME=${home}`,
      "sh",
      "-c",
      `input=$(cat); printf %.${bytes}s "$input" | "$@"`,
      "sh",
    ] as const;

    const keys = [{ key: "ssh-ed25519 AAAA3", comment: "flotilla harbour m1" }];
    const error = await authorizeKeys(localConnection("ops", shell), keys).catch(String);
    assert.is(readFileSync(file, "utf8"), before);
    assert.match(error ?? "", "the transfer was incomplete");
  }
});

test.run();
