// The search for a machine from the workstation, against SSH servers on loopback.

import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { connect, createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { lookForMachine } from "../../src/cli/connection/workstation.ts";
import { refuseIfAnswering } from "../../src/core/absence/workstation.ts";
import { missing, skipFileIf } from "../needs.ts";
import { sshServer } from "./ssh-server.ts";

skipFileIf(missing("ssh", "ssh-keygen"));

const [server, stranger] = [await sshServer(), await sshServer()];

const machine = {
  id: "1".repeat(32),
  name: "m1",
  address: "127.0.0.1",
  port: server.port,
  user: "ops",
  hostKey: server.hostKey,
};

const { HOME, PATH } = process.env;
const configure = (...lines: string[]) => writeFileSync(join(server.home, ".ssh/config"), lines.join("\n"));

test.before.each(() => {
  Object.assign(process.env, { HOME: server.home, PATH });
  configure();
});

test.after(() => {
  Object.assign(process.env, { HOME, PATH });
  server.end();
  stranger.end();
});

/** Returns the refusal, or else the warnings. */
async function verdict(changes = {}, options = {}, dial = undefined, isOutside = false): Promise<string> {
  const warnings: string[] = [];
  const global = { sshTimeout: 10, strictHostKeyChecking: true, ...options };
  const workstation = {
    lookFor: (sought) => lookForMachine(global, sought, new AbortController().signal, dial, isOutside),
    warn: (message) => warnings.push(message),
  };

  return refuseIfAnswering(workstation, [{ ...machine, ...changes }], "it runs").then(
    () => `accepted: ${warnings.join("; ")}`,
    ({ code, message, hint }) => `${code}: ${message}; ${hint}`,
  );
}

test("a machine that shows its host key is refused, with the command that stops it", async () => {
  const refusal = await verdict();
  assert.match(refusal, "machine-alive: m1 answers this host at 127.0.0.1, so it runs");
  assert.match(refusal, `ssh -p ${server.port} ops@127.0.0.1 sudo systemctl poweroff`);
  assert.equal(server.commands, []);
});

test("another host at the address draws only a warning", async () => {
  assert.match(await verdict({ port: stranger.port }), /^accepted: .*another host key/);
});

test("so does a closed port, which may be a firewall's", async () => {
  const listener = createServer().listen(0, "127.0.0.1");
  await once(listener, "listening");

  const { port } = listener.address();
  await once(listener.close(), "close");
  assert.match(await verdict({ port }), /^accepted: cannot tell .*Connection refused/);
});

test("silence draws no warning, but a route that fails earlier does", async () => {
  configure("ProxyCommand sh -c 'echo channel 0: open failed: connect failed: No route to host >&2'");
  assert.is(await verdict(), "accepted: ");

  configure("ProxyCommand sh -c 'echo ssh: connect to host gateway port 22: No route to host >&2'");
  assert.match(await verdict(), /^accepted: cannot tell .*gateway/);

  configure("ProxyCommand sleep 3");
  assert.match(await verdict({}, { sshTimeout: 1 }), /^accepted: cannot tell/);

  configure("ProxyCommand sh -c 'echo the gateway wants a password >&2'");
  assert.match(await verdict(), /^accepted: cannot tell .*wants a password/);
});

test("an address without a route is no evidence", async () => {
  const failWith = (error) => configure(`ProxyCommand sh -c 'echo channel 0: open failed: ${error} >&2'`);
  const fromOutside = (changes = {}) => verdict(changes, {}, undefined, true);

  failWith("Network is unreachable");
  assert.match(await verdict(), /^accepted: cannot tell .*Network is unreachable/);

  failWith("Connection timed out");
  assert.match(await fromOutside(), /^accepted: cannot tell .*no route/);
  assert.is(await fromOutside({ publicAddress: "127.0.0.2" }), "accepted: ");
});

test("a machine is found at either address that the cluster serves", async () => {
  assert.match(await verdict({ address: "127.0.0.2", publicAddress: "127.0.0.1" }), /^machine-alive/);
  assert.match(await verdict({ publicAddress: "127.0.0.2" }), /^machine-alive/);
});

test("the open login to the jump host is used, and the command to power off names that host", async () => {
  const dial = async () => connect(server.port, "127.0.0.1");
  const refusal = await verdict({ address: "127.0.0.2", port: 22 }, { tunnel: "gate" }, dial);
  assert.match(refusal, "ssh -J gate ops@127.0.0.2 sudo systemctl poweroff");
});

test("the public address and the alias of the saved context are tried", async () => {
  const address = "127.0.0.2";
  const publicAddresses = { [address]: "127.0.0.1" };
  configure("Host 127.0.0.2", "ProxyCommand false");
  assert.match(await verdict({ address }, { publicAddresses }), "answers this host at 127.0.0.1");

  configure("Host 127.0.0.1", "ProxyCommand false");
  assert.match(await verdict(), /^accepted/);
  assert.match(await verdict({}, { sshHosts: { "127.0.0.1": "shop" } }), "answers this host at shop");
});

test("the machine is also found without ssh, or with a configuration that ssh rejects", async () => {
  configure("NoSuchOption yes");
  assert.match(await verdict(), /^machine-alive/);

  const empty = mkdtempSync(join(tmpdir(), "flotilla-path-"));
  process.env["PATH"] = empty;

  try {
    assert.match(await verdict(), /^machine-alive/);
    assert.match(await verdict({ port: stranger.port }), /^accepted: .*another host key/);
  } finally {
    rmSync(empty, { recursive: true });
  }
});

test.run();
