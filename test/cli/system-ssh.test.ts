import { execFileSync } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import type { GlobalOptions } from "../../src/cli/arguments/global-options.ts";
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
  // ssh fills it in when it opens the file.
  assert.match(said("identityfile") ?? "", /^\$\{HOME\}\/\.ssh\/id$/);
  assert.is(said("identityagent"), `${home}/Group Containers/agent.sock`);
  assert.match(said("userknownhostsfile") ?? "", `${home}/Group Containers/known_hosts`);
});

test.run();
