import { execFileSync } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import type { GlobalOptions } from "../../src/cli/arguments/global-options.ts";
import { configuredLogin } from "../../src/cli/connection/ssh-config.ts";
import { parseDestination, sshArguments } from "../../src/cli/connection/system-ssh.ts";

const before = process.env["HOME"];
const home = mkdtempSync(join(tmpdir(), "flotilla ssh-"));
process.env["HOME"] = home;

test.after(() => {
  process.env["HOME"] = before;
  rmSync(home, { recursive: true });
});

test("~/.ssh/config counts as ssh reads it: paths with blanks, and variables", () => {
  mkdirSync(join(home, ".ssh"));
  writeFileSync(
    join(home, ".ssh/config"),
    `Host m1
  HostName 192.0.2.11
  IdentityFile \${HOME}/.ssh/id
  IdentityAgent "${home}/Group Containers/agent.sock"
  UserKnownHostsFile "${home}/Group Containers/known_hosts"\r
`,
  );

  const options = { sshTimeout: 10, strictHostKeyChecking: true } as GlobalOptions;
  const args = sshArguments(options, parseDestination("ops@m1"), {}, home);
  const lines = execFileSync("ssh", ["-G", ...args], { encoding: "utf8" }).split("\n");
  const said = (key: string) => lines.find((line) => line.startsWith(`${key} `))?.slice(key.length + 1);
  assert.is(said("hostname"), "192.0.2.11");
  assert.is(said("user"), "ops");
  assert.is(said("serveraliveinterval"), "15");

  // ssh fills it in when it opens the file.
  assert.match(said("identityfile") ?? "", /^\$\{HOME\}\/\.ssh\/id$/);
  assert.is(said("identityagent"), `${home}/Group Containers/agent.sock`);
  assert.match(said("userknownhostsfile") ?? "", `${home}/Group Containers/known_hosts`);
});

test("a login is completed from ~/.ssh/config, and what was typed wins", () => {
  const keyFile = join(home, "work");
  for (const path of [keyFile, `${keyFile}.pub`]) writeFileSync(path, "");

  const lines = ["Host db", "HostName 192.0.2.11", "User ops", "Port 2222", "ProxyJump %r@gate"];
  const keys = ["gone", "work.pub", "work"].map((name) => `IdentityFile ~/${name}`);
  writeFileSync(join(home, ".ssh/config"), [...lines, ...keys, ""].join("\n"));

  const loginOf = (text) => configuredLogin(parseDestination(text), { sshTimeout: 10 });
  const db = { alias: "db", host: "192.0.2.11", user: "ops", port: 2222, jump: "ops@gate", keyFile };
  assert.equal(loginOf("db"), db);
  assert.equal(loginOf("me@db:22"), { ...db, user: "me", jump: "me@gate", port: 22 });
  assert.equal(loginOf("[2001:db8::1]"), {
    host: "2001:db8::1",
    user: "root",
    port: 22,
    jump: undefined,
    keyFile: undefined,
  });

  writeFileSync(join(home, ".ssh/config"), "Nonsense yes\n");
  assert.throws(() => loginOf("db"), /config: line 1/);
});

test("the default keys are tried after a named one", () => {
  for (const name of ["config", "id_ed25519"]) writeFileSync(join(home, ".ssh", name), "");

  const args = sshArguments(
    { sshTimeout: 10, sshIdentityFile: "/named" },
    parseDestination("gate"),
    {},
    home,
  );

  const settings = execFileSync("ssh", ["-G", "-T", ...args], { encoding: "utf8" });
  assert.equal(settings.match(/(?<=^identityfile ).*/gm), ["/named", `${home}/.ssh/id_ed25519`]);
});

test.run();
