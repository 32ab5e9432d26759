import { test } from "uvu";
import * as assert from "uvu/assert";
import { FakeCluster } from "./fake-cluster.ts";
import { buildClient, runClient } from "./flotillactl.ts";

const client = await buildClient();
const cluster = await FakeCluster.start();

test.after(async () => {
  await cluster.stop();
  await client.remove();
});

const text = "[Service]\nExecStart=/bin/sleep infinity\n";

const unread = (...args: readonly string[]) =>
  runClient(client.file, args, { endpoint: cluster.endpoint, isUnread: true });

test("`| head -1` ends no change half-way, and hides no failure", async () => {
  for (const name of ["a.service", "b.service", "bad.service"]) cluster.add(name, text);
  cluster.behaviours.set("bad.service", { states: [["failed", "failed"]] });

  const { exitCode, stderr } = await unread("start", "a", "b", "bad");
  assert.match(stderr, /bad\.service/);
  assert.is(exitCode, 1);

  cluster.add("app@.service", text);
  for (const count of ["12", "1"]) assert.is((await unread("scale", "app@.service", count)).exitCode, 0);

  assert.equal(
    [...cluster.units.keys()].filter((name) => name.startsWith("app@")),
    ["app@.service", "app@1.service"],
  );
});

test("many requests at once are no leak: nothing is said about listeners", async () => {
  for (let n = 0; n < 15; n++) cluster.add(`many-${n}.service`, text);
  const { stderr } = await runClient(client.file, ["status", "many-*"], { endpoint: cluster.endpoint });
  assert.not.match(stderr, /MaxListeners/);
});

test.run();
