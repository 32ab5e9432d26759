import { spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync, renameSync, writeFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { bootstrapCluster, flotillactl } from "../../tools/rig/cluster.ts";
import { ownConfig } from "../../tools/rig/own-config.ts";
import { start } from "../../tools/rig/run-client.ts";
import { openTestRig } from "../../tools/rig/test-rig.ts";

const rig = await openTestRig(import.meta.url, { machines: 3 });

// A long lease, because this test is not about the timing of a busy host.
const cluster = await bootstrapCluster(rig, undefined, {}, "[lease]\nttl_ms = 10000\n");
const directory = `${rig.directory}/operator`;

const [file, state, oldState] = ["cluster.toml", "rig.flotilla", "lost"].map(
  (name) => `${directory}/${name}`,
);

writeFileSync(
  `${directory}/vital.service`,
  "[Service]\nExecStart=/bin/sleep infinity\n[X-Flotilla]\nExclusive=yes\n",
);

await cluster.expect("start", `${directory}/vital.service`);
await cluster.expect("token", "create", "grafana", "--role", "read");
const home = await cluster.home("vital.service");
const invocation = () => home.exec("systemctl", "show", "-P", "InvocationID", "vital.service");
const trusted = () => Promise.all(rig.machines.map((machine) => machine.exec("cat", "/etc/flotilla/ca.crt")));
const before = { invocation: await invocation(), trusted: await trusted() };
renameSync(state, oldState);

const bootstrap = (...args: string[]) => start(flotillactl, ["bootstrap", ...args]);

test("nothing is taken over without the option, the confirmation, or the cluster's name and members", async () => {
  const refuses = async (args: string[], why: RegExp) => {
    const { exitCode, stderr } = await bootstrap(...args);
    assert.match(stderr, why);
    assert.is.not(exitCode, 0);
  };

  await refuses([file, "--yes"], /member of another cluster[\s\S]*--recover/);
  await refuses([file, "--recover"], /nothing was changed/);

  const other = `${directory}/other.toml`;
  writeFileSync(other, readFileSync(file, "utf8").replace('name = "rig"', 'name = "pier"'));
  await refuses([other, "--recover", "--yes"], /is member m1 of cluster rig, not member m1 of pier/);
  writeFileSync(other, readFileSync(file, "utf8").replace("member = true", "member = false"));
  await refuses([other, "--recover", "--yes"], /but cluster.toml lists others/);
  assert.match((await bootstrap(file, "--recover", "--dry-run")).stderr, "recover the state directory");
  assert.equal(await trusted(), before.trusted);
});

test("an interrupted recovery is completed by the same command", async () => {
  for (const moment of [/write .*ca\.crt/, /write .*member\.crt/]) {
    const child = spawn(process.execPath, [flotillactl, "bootstrap", file, "--recover", "--yes"], {
      env: { ...process.env, XDG_CONFIG_HOME: ownConfig() },
    });

    let said = "";
    child.stderr.on("data", (chunk) => {
      said += chunk;
      if (moment.test(said) && !child.killed) child.kill("SIGINT");
    });

    await once(child, "close");
    assert.match(said, "Stopping after the current steps");
  }

  const { exitCode, stderr } = await bootstrap(file, "--recover", "--yes");
  assert.is(exitCode, 0, stderr);
  assert.equal(await trusted(), Array(3).fill(readFileSync(`${state}/ca.crt`, "utf8")));
  assert.equal(JSON.parse((await bootstrap(file, "--json")).stdout).changes, []);
});

test("the service was not restarted, the state is kept, and the old keys are refused", async () => {
  assert.is(await invocation(), before.invocation);
  assert.match((await start(flotillactl, ["token", "list"])).stdout, "grafana");

  const keys = ["--cert-file", `${oldState}/operator.crt`, "--key-file", `${oldState}/operator.key`];
  assert.is.not((await start(flotillactl, [...keys, "token", "list"])).exitCode, 0);
});

test.run();
