import { execFileSync } from "node:child_process";
import { mkdirSync, readdirSync, writeFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { shellScript } from "../../../src/util/shell-script.ts";
import { cleanUp, temporaryDirectory } from "../../template/caddy.ts";

test.after.each(cleanUp);

test("a reload also waits for an order that begins during its wait", () => {
  const directory = temporaryDirectory();
  const locks = `${directory}/caddy/locks`;
  mkdirSync(locks, { recursive: true });
  writeFileSync(`${locks}/issue_cert_a`, "");

  // In the first pause, order a ends and order b begins. That one ends in the next pause.
  const orders = "sleep() { mv issue_cert_a issue_cert_b || rm issue_cert_b; }; stat() { date +%s; }";
  const script = `${orders}\n${shellScript("features/proxy/scripts/certificates.sh")}`;
  const env = { ...process.env, XDG_DATA_HOME: directory, RUNTIME_DIRECTORY: directory };
  execFileSync("bash", ["-c", script, "bash", "await-orders"], { cwd: locks, env, stdio: "pipe" });
  assert.equal(readdirSync(locks), []);
});

test.run();
