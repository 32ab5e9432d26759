import { test } from "uvu";
import * as assert from "uvu/assert";
import { served } from "../../api/served.ts";
import { buildClient, runClient } from "../../cli/flotillactl.ts";

// `ready` and `why` against a real leader: what they print is tested with their routes.

const client = await buildClient();
const cluster = await served(["m1", "m2"]);

test.after(async () => {
  await cluster.end();
  await client.remove();
});

const run = (...args: string[]) => runClient(client.file, args, { endpoint: `unix://${cluster.socket}` });
const service = "[Service]\nExecStart=/bin/x\n";
await cluster.start({ "web.service": service, "here.service": `${service}[X-Fleet]\nMachineID=m1\n` });

test("the exit status says whether every service would survive, or those that are meant", async () => {
  const all = await run("ready");
  assert.is(all.exitCode, 1, all.stderr);
  assert.match(all.stdout, /^1 of 2 services would not survive the loss of any one machine: here\.service\n/);

  const some = await run("ready", "--unit", "web*");
  assert.is(some.exitCode, 0, some.stderr);
  assert.match(some.stdout, /^The selected service would survive the loss of any one machine\n/);
});

test("one machine, and JSON", async () => {
  const { stdout, exitCode } = await run("ready", "m2", "--json", "--no-look");
  assert.is(exitCode, 0);

  const { machines } = JSON.parse(stdout);
  assert.equal(
    machines.map(({ machine }: { machine: { id: string } }) => machine.id),
    ["m2"],
  );
  assert.is((await run("ready", "m9")).exitCode, 1);
});

test("why takes a name or a pattern, and knows similar names", async () => {
  assert.match((await run("why", "he*")).stdout, /^here\.service is running on m1/);
  assert.is(JSON.parse((await run("why", "web", "--json")).stdout).unit.name, "web.service");

  const unknown = await run("why", "wbe");
  assert.is(unknown.exitCode, 1);
  assert.match(unknown.stderr, /unit wbe\.service does not exist\nHint: did you mean web\.service\?/);
});

test("the plan of a reboot names the units that need --interrupt", async () => {
  const { stdout, stderr } = await run("machine", "reboot", "m1", "--dry-run");
  assert.match(stdout, /needs --interrupt: .*here\.service/s, stderr);
});

test.run();
