import { readdirSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { openReader, stepsOfPage } from "../../tools/docs/reader.ts";
import { openTestRig } from "../../tools/rig/test-rig.ts";
import { poolPackages } from "../fixtures/pool.ts";

const rig = await openTestRig(import.meta.url, { machines: 3, packages: poolPackages });
const reader = await openReader(rig);

const refused = (text: string, expect: string, status = "1") =>
  reader.run({ at: "init", text, status, expect });

test("init writes nothing unless it can use every machine", async () => {
  const before = readdirSync(reader.home);
  await refused("flotillactl init 192.0.2.11", "host key .* was not confirmed");
  await refused("flotillactl init 192.0.2.11 192.0.2.12:2299 --yes", "--jump[^]*cannot use \\S+12:2299$");
  await refused("flotillactl init stranger@192.0.2.11 --yes", "rejected all of your SSH keys");
  await refused("flotillactl init 192.0.2.11 ops@192.0.2.11:22", "more than once", "2");
  await refused("flotillactl init 'r+t@192.0.2.11'", "the user in r\\+t@\\S+ is not a valid user name", "2");
  assert.equal(readdirSync(reader.home), before);
});

test("init takes the logins from ~/.ssh/config, and records its key only if that was accepted", async () => {
  const initWith = (key, environment) => `mkdir -p .ssh alias; trap 'rm -r ~/.ssh ~/alias' EXIT; cd alias
    cp ${rig.knownHostsFile} ~/.ssh/known_hosts; cp ${rig.keyFile} ~/.ssh/work; ssh-keygen -q -N '' -t ed25519 -f ~/.ssh/unrelated
    printf '%s\\n' 'Host db' 'HostName 192.0.2.11' 'User ops' 'IdentityFile ~/.ssh/${key}' >~/.ssh/config
    ${environment} flotillactl init db; ${environment} flotillactl bootstrap cluster.toml --dry-run; cat cluster.toml`;

  const login = 'user = "ops"\\nport = 22\\n';
  await reader.run({
    at: "its key",
    text: initWith("work", "SSH_AUTH_SOCK="),
    expect: `${login}identity = "~/.ssh/work"`,
  });

  await reader.run({ at: "the agent", text: initWith("unrelated", ""), expect: `${login}\\n` });
});

test("the commands of guides/install.md work as written, and the grown cluster survives a power cut", async () => {
  await reader.follow(stepsOfPage("guides/install.md"));
  await refused("flotillactl init 192.0.2.12 --yes", "cluster.toml already exists");
  assert.match(await rig.machines[0]!.exec("redis-cli", "get", "greeting"), "NOAUTH");

  await reader.follow([
    { at: "the power cut", action: "power-off", text: "store.service" },
    { at: "the failover", action: "run", text: "flotillactl history store", until: "lease-bound" },
    { at: "the data", action: "run", text: "flotillactl exec store redis-cli get greeting", until: "^ahoy" },
    { at: "the clean-up", action: "run", text: "flotillactl destroy store", expect: "Destroyed store" },
  ]);
});

test.run();
