import { execFile, execFileSync } from "node:child_process";
import { once } from "node:events";
import { copyFileSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:net";
import { promisify } from "node:util";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { parseClusterFile } from "../../src/bootstrap/cluster-file.ts";
import { withLogins } from "../../src/bootstrap/login.ts";
import { machineSshArguments } from "../../src/cli/connection/machine-ssh.ts";
import { configuredKnownHosts, logInWithSsh } from "../../src/cli/connection/operator-ssh.ts";
import { readRevocations, refuseRevoked } from "../../src/cli/connection/revoked-host-keys.ts";
import { parseHostKey } from "../../src/core/machine/ssh/host-key.ts";
import { systemClock } from "../../src/util/clock.ts";
import { sshServer } from "./ssh-server.ts";

// The effect of ~/.ssh/config on the operator's login. test/e2e/cluster/operator-logins.test.ts runs whole commands.

const { home, identity, port, hostKey, counts, end } = await sshServer();
const key = `${home}/key`;
renameSync(identity, key);
renameSync(`${identity}.pub`, `${key}.pub`);
Object.assign(process.env, { HOME: home, TMPDIR: home, SSH_AUTH_SOCK: "" });
test.after(end);

test.before.each(() => {
  Object.assign(counts, { connections: 0, logins: 0 });
  rmSync(`${home}/.ssh/known_hosts`, { force: true });
});

const options = { sshTimeout: 10, strictHostKeyChecking: true };

/** Returns the warnings, questions and errors, and "logged in" after a success. */
async function logIn(config: string, listed?: string, settings = {}, given?: string): Promise<string> {
  writeFileSync(`${home}/.ssh/config`, `${config}\n`, { mode: 0o600 });

  const machine = {
    name: "m1",
    address: "127.0.0.1",
    port,
    member: true,
    ssh_host: "box",
    host_key: hostKey,
    ...settings,
  };

  const events: string[] = [];
  const record = (_machine, { message }) => events.push(message);
  const run = {
    file: parseClusterFile({ name: "test", machine: [machine] }, "cluster.toml"),
    keys: { listed, given },
    state: { hostKey: () => undefined, pinHostKey: () => {} },
    report: { fail: record, warn: record, changed: () => {} },
    confirm: async () => events.push("asked") > 0,
    progress: () => {},
    clock: systemClock,
    signal: new AbortController().signal,
    logInWithSsh: (...args) => logInWithSsh(options, ...args),
    configuredKnownHosts: (target) => configuredKnownHosts(options, target),
  };

  return withLogins(run, async (logins) => [...events, ...logins.map(() => "logged in")].join());
}

test("a Match block for the alias applies", async () =>
  assert.is(await logIn(`Match host box\nHostName 127.0.0.1\nIdentityFile ${key}`), "logged in"));

test("the address of the cluster file overrides HostName", async () =>
  assert.is(await logIn(`Host box\nHostName 127.0.0.2\nIdentityFile ${key}`), "logged in"));

test("a configured route that fails gives way to a direct connection", async () => {
  for (const route of ["ProxyCommand false", "BindInterface absent0"]) {
    assert.is(await logIn(route, key), "logged in");
  }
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
    await logIn(`IdentityFile ${key}`, undefined, { port: closedPort }),
    /cannot reach the machine: .*refused/,
  );
});

test("UserKnownHostsFile and HostKeyAlias confirm a host key, or refuse a changed one", async () => {
  const otherKey = readFileSync(`${key}.pub`, "utf8").trim();
  for (const [setting, file, name] of [
    [`UserKnownHostsFile /dev/null "${home}/my hosts"`, "my hosts", `[127.0.0.1]:${port}`],
    ["HostKeyAlias other", ".ssh/known_hosts", "other"],
  ]) {
    const logInKnowing = (...keys: string[]): Promise<string> => {
      writeFileSync(`${home}/${file}`, keys.map((line) => `${name} ${line}\n`).join(""));
      return logIn(`Host box\n${setting}`, key, { host_key: undefined });
    };

    assert.is(await logInKnowing(), "asked,logged in");
    assert.is(await logInKnowing(hostKey), "logged in");
    assert.is(await logInKnowing(otherKey, hostKey), "logged in");
    assert.match(await logInKnowing(otherKey), new RegExp(`differs from .*${file}$`));
  }
});

test("a revoked host key is refused before the login, by ssh and by ssh2, even if it is pinned", async () => {
  execFileSync("ssh-keygen", ["-q", "-k", "-f", `${home}/revoked.krl`, `${home}/.ssh/host.pub`]);

  const revocations = [
    [`@revoked * ${hostKey}`, ""],
    ["", `RevokedHostKeys ${home}/.ssh/host.pub`],
    ["", `RevokedHostKeys ${home}/revoked.krl`],
  ];

  for (const [line, setting] of revocations) {
    writeFileSync(`${home}/.ssh/known_hosts`, `${line}\n`);

    // The failing proxy leaves the login to ssh2.
    for (const route of ["", "ProxyCommand false"]) {
      for (const pinned of [hostKey, undefined]) {
        assert.match(await logIn(`${setting}\n${route}`, key, { host_key: pinned }), /revoked/);
        assert.is(counts.logins, 0);
      }
    }
  }

  assert.is(counts.connections, 12);
});

test("the revocation of another key changes nothing", async () => {
  execFileSync("ssh-keygen", ["-q", "-k", "-f", `${home}/other.krl`, `${key}.pub`]);
  writeFileSync(`${home}/.ssh/known_hosts`, `@revoked * ${readFileSync(`${key}.pub`, "utf8")}`);

  for (const file of [`${key}.pub`, `${home}/other.krl`]) {
    for (const route of ["", "ProxyCommand false"]) {
      assert.is(await logIn(`RevokedHostKeys ${file}\n${route}`, key), "logged in");
    }
  }
});

test("ssh2 is not tried after ssh has refused the host key of a jump host", async () => {
  const jump = `ProxyCommand ssh -F /dev/null -o StrictHostKeyChecking=yes -o UserKnownHostsFile=/dev/null -p ${port} -W %h:%p 127.0.0.1`;

  assert.match(await logIn(jump, key), /ssh refused the host key: .*verification failed/);
  assert.equal(counts, { connections: 1, logins: 0 });
});

/** Returns "ran", or the error. */
async function runCommand(config: string, more = {}, pinned = hostKey): Promise<string> {
  writeFileSync(`${home}/.ssh/config`, `IdentityFile ${key}\n${config}\n`);
  const machine = { id: "m1", address: "127.0.0.1", user: "root", port, hostKey: pinned };

  try {
    await promisify(execFile)("ssh", [...machineSshArguments({ ...options, ...more }, machine), "true"]);
    return "ran";
  } catch (error) {
    return error.stderr ?? error.message;
  }
}

test("a command on a machine refuses a pinned key, wherever it is revoked", async () => {
  const team = `${home}/team hosts`;
  const cases = [
    [`UserKnownHostsFile /dev/null "${team}"`],
    [`UserKnownHostsFile "${team}"`, { knownHostsFile: "/dev/null", strictHostKeyChecking: false }],
    [`Host 127.0.0.1\nGlobalKnownHostsFile "${team}" /dev/null`],
    [`Host box\nUserKnownHostsFile "%d/absent" "${team}"`, { sshHosts: { "127.0.0.1": "box" } }],
    [`KnownHostsCommand /bin/cat "${team}"`],
  ];

  for (const [config, more] of cases) {
    writeFileSync(team, "");
    assert.is(await runCommand(config, more), "ran", config);

    writeFileSync(team, `@revoked [127.0.0.1]:${port} ${hostKey}\n`);
    assert.match(await runCommand(config, more), /revoked/, config);
  }

  assert.match(await runCommand(`RevokedHostKeys ${home}/.ssh/host.pub`), /revoked/);
  copyFileSync(team, `${home}/.ssh/known_hosts`);
  assert.match(await runCommand(""), /revoked/);
  assert.is(counts.logins, cases.length);
});

test("a KnownHostsCommand cannot replace the pinned key, and must not fail", async () => {
  const otherKey = readFileSync(`${key}.pub`, "utf8").trim();
  assert.match(await runCommand(`KnownHostsCommand /bin/echo * ${hostKey}`, {}, otherKey), /has changed/);
  assert.match(await runCommand("KnownHostsCommand /bin/false"), /KnownHostsCommand failed/);
  assert.is(counts.logins, 0);
});

test("every file of RevokedHostKeys counts", () => {
  copyFileSync(`${key}.pub`, `${home}/old keys`);
  const refusal = (paths: string) =>
    refuseRevoked(readRevocations(options, `revokedhostkeys ${paths}\n`), parseHostKey(hostKey))?.message;

  assert.is(refusal(`${home}/old keys ${key}.pub`), undefined);
  assert.match(refusal(`${home}/old keys ~/.ssh/host.pub`), /is revoked in .*host.pub/);
  assert.match(refusal(`${key}.pub ${home}/absent`), "cannot check");
});

test("ssh2 does not offer a key again that the machine has rejected", async () => {
  const wrongKey = `${home}/.ssh/host`;
  copyFileSync(wrongKey, identity);

  try {
    assert.match(
      await logIn(`IdentityFile ${identity}`, undefined, {}, wrongKey),
      /^the machine rejected all/,
    );
    assert.is(counts.connections, 2);
  } finally {
    rmSync(identity);
  }
});

test("what a proxy prints is shown while it waits", async () => {
  const seen = `${home}/seen`;
  const { write } = process.stderr;
  process.stderr.write = (text) => {
    writeFileSync(seen, text, { flag: "a" });
    return true;
  };

  try {
    await logIn(
      `ProxyCommand sh -c 'echo open the login page >&2; until test -e ${seen}; do sleep 0.05; done'`,
      key,
    );
  } finally {
    process.stderr.write = write;
  }

  assert.match(readFileSync(seen, "utf8"), /^root@127.0.0.1:\d+: open the login page\n/);
});

test.run();
