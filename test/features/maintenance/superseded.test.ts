import { test } from "uvu";
import * as assert from "uvu/assert";
import { FakeCluster, machines } from "../../cli/fake-cluster.ts";
import { buildClient, runClient } from "../../cli/flotillactl.ts";

const client = await buildClient();
const cluster = await FakeCluster.start();

test.after(async () => {
  await cluster.stop();
  await client.remove();
});

async function expectFailure(line: string, message: string) {
  const { exitCode, stderr } = await runClient(client.file, line.split(" "), cluster);
  assert.is(exitCode, 1, stderr);
  assert.match(stderr, message);
}

const maintenance = (isOn: boolean, isHolding: boolean) => () => ({
  isOn,
  until: isOn ? "2100-01-01T00:00:00Z" : null,
  machines: [{ machine: machines[0], isConnected: true, isHolding }],
});

test("maintenance on fails if the machines confirm its end instead", async () => {
  cluster.routes.set("POST /v1/maintenance", maintenance(true, false));
  cluster.routes.set("GET /v1/maintenance", maintenance(false, false));
  await expectFailure("maintenance on --for 1h", "was turned off");
});

test("maintenance off fails if the machines confirm another maintenance instead", async () => {
  cluster.routes.set("DELETE /v1/maintenance", maintenance(false, true));
  cluster.routes.set("GET /v1/maintenance", maintenance(true, true));
  await expectFailure("maintenance off", "has turned maintenance on");
});

test("the reboot of another machine is no success", async () => {
  const round = { left: [], done: [machines[1]], isOn: false, stopped: null };
  cluster.routes.set("GET /v1/reboots", () => ({ turn: null, round, waitsFor: null }));
  await expectFailure(`machine reboot ${machines[0].address}`, "has cancelled the reboot");
});

test.run();
