import { once } from "node:events";
import { renameSync, writeFileSync } from "node:fs";
import { createServer } from "node:net";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { parseClusterFile } from "../../src/bootstrap/cluster-file.ts";
import { withLogins } from "../../src/bootstrap/login.ts";
import { logInWithSsh } from "../../src/cli/connection/operator-ssh.ts";
import { systemClock } from "../../src/util/clock.ts";
import { sshServer } from "./ssh-server.ts";

// The effect of ~/.ssh/config on the operator's login. test/e2e/cluster/operator-logins.test.ts runs whole commands.

const { home, identity, port, hostKey, end } = await sshServer();
const key = `${home}/key`;
renameSync(identity, key);
renameSync(`${identity}.pub`, `${key}.pub`);
Object.assign(process.env, { HOME: home, TMPDIR: home, SSH_AUTH_SOCK: "" });
test.after(end);

/** Returns "logged in", or the error. */
async function logIn(config: string, listed?: string, sshPort = port): Promise<string> {
  writeFileSync(`${home}/.ssh/config`, `${config}\n`, { mode: 0o600 });
  const machine = {
    name: "m1",
    address: "127.0.0.1",
    port: sshPort,
    member: true,
    ssh_host: "box",
    host_key: hostKey,
  };
  const failures: string[] = [];
  const run = {
    file: parseClusterFile({ name: "test", machine: [machine] }, "cluster.toml"),
    keys: { listed },
    state: { pinHostKey: () => {} },
    report: { fail: (_machine, { message }) => failures.push(message) },
    progress: () => {},
    clock: systemClock,
    signal: new AbortController().signal,
    logInWithSsh: (...args) => logInWithSsh({ sshTimeout: 10 }, ...args),
  };
  return withLogins(run, async (logins) => (logins.length === 1 ? "logged in" : failures.join()));
}

test("a Match block for the alias applies", async () =>
  assert.is(await logIn(`Match host box\nHostName 127.0.0.1\nIdentityFile ${key}`), "logged in"));

test("the address of the cluster file overrides HostName", async () =>
  assert.is(await logIn(`Host box\nHostName 127.0.0.2\nIdentityFile ${key}`), "logged in"));

test("a configured route that fails gives way to a direct connection", async () => {
  for (const route of ["ProxyCommand false", "BindInterface absent0"])
    assert.is(await logIn(route, key), "logged in");
});

test("a configured key that the machine rejects is not called missing", async () => {
  assert.match(await logIn(`IdentityFile ${home}/.ssh/host`), /^the machine rejected all/);
  assert.match(await logIn(`IdentityFile ${home}/absent`), /^no SSH key found/);
});

test("a failed proxy is not blamed on the keys", async () =>
  assert.match(await logIn(`IdentityFile ${key}\nProxyCommand ${home}/absent`), /^ssh failed: .*absent/));

test("a closed port is reported as an unreachable machine", async () => {
  const server = createServer();
  await once(server.listen(0, "127.0.0.1"), "listening");
  const closedPort = server.address().port;
  await once(server.close(), "close");
  assert.match(
    await logIn(`IdentityFile ${key}`, undefined, closedPort),
    /cannot reach the machine: .*refused/,
  );
});

test.run();
