import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { type AddressInfo, createServer, type Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";

// The real command, against ports of this machine where nobody speaks SSH.

const home = mkdtempSync(join(tmpdir(), "flotilla-"));
test.after(() => rmSync(home, { recursive: true }));
execFileSync("ssh-keygen", ["-q", "-t", "ed25519", "-N", "", "-f", join(home, "id")]);

function bootstrap(port: number, ...options: readonly string[]) {
  const file = join(home, "cluster.toml");
  const listed = `[[machine]]\naddress = "127.0.0.1"\nport = ${port}\nname = "m1"\nmember = true\n`;
  writeFileSync(file, `name = "harbour"\n[ssh]\nidentity = "${join(home, "id")}"\n${listed}`);
  const args = ["--import", "tsx", "src/cli/main.ts", "bootstrap", file, ...options];
  const child = spawn(process.execPath, args, { env: { ...process.env, HOME: home } });
  let said = "";
  child.stderr.on("data", (chunk) => (said += chunk));
  const ended = once(child, "close").then(([exitCode]) => ({ exitCode, said }));
  return { child, ended, said: () => said };
}

test("a dry run says what the real one says, and both say it once", async () => {
  const [dry, real] = [await bootstrap(1, "--dry-run").ended, await bootstrap(1, "--yes").ended];
  assert.equal(dry, real);
  assert.is(real.exitCode, 1);
  assert.is(real.said.split("cannot reach the machine").length, 2, real.said);
});

test("the first Ctrl-C is answered at once", async () => {
  const sockets: Socket[] = [];
  const silent = createServer((socket) => void sockets.push(socket.on("error", () => {})));
  await once(silent.listen(0, "127.0.0.1"), "listening");
  const { child, ended, said } = bootstrap((silent.address() as AddressInfo).port, "--yes");
  try {
    await once(silent, "connection");
    child.kill("SIGINT");
    await once(child.stderr, "data");
    assert.match(said(), "Stopping after the current steps; press Ctrl-C again to stop immediately");
    for (const socket of sockets) socket.destroy();
    assert.is.not((await ended).exitCode, 0);
  } finally {
    child.kill("SIGKILL");
    for (const socket of sockets) socket.destroy();
    silent.close();
  }
});

test.run();
