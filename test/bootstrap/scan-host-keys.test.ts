import { execFileSync } from "node:child_process";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { shellScript } from "../../src/util/shell-script.ts";

test("a scan asks only for the type of the pinned key, and so opens one connection", () => {
  const script = `ssh-keyscan() { echo "$@"; }; ip() { :; }\n${shellScript("bootstrap/scripts/scan-host-keys.sh")}`;
  for (const [pinned, type] of [
    ["ssh-ed25519", "ed25519"],
    ["ecdsa-sha2-nistp256", "ecdsa"],
    ["ssh-rsa", "rsa"],
  ]) {
    const args = ["-c", script, "scan", "127.0.0.1", "22", pinned];
    const output = execFileSync("bash", args, { encoding: "utf8", stdio: ["ignore", "pipe", "pipe"] });
    assert.is(output, `-T 3 -t ${type} -p 22 127.0.0.1\n`);
  }
});

test.run();
