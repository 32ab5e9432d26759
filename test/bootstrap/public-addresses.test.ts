import { test } from "uvu";
import * as assert from "uvu/assert";
import { createClient } from "../../src/api/client/client.ts";
import { planPublicAddresses, publicAddresses } from "../../src/bootstrap/public-addresses.ts";
import { createReport } from "../../src/bootstrap/run.ts";
import { takeSteps } from "../../src/bootstrap/step.ts";
import { systemClock } from "../../src/util/clock.ts";
import { served } from "../api/served.ts";

const mesh = "10.77.0.0/16";
const m1 = { id: "m1", name: "m1", address: "10.77.0.1", port: 22 };

const runWith = (file, saved = undefined) => ({
  file,
  report: createReport(() => {}, 0),
  savedPublicAddress: () => saved,
  clock: systemClock,
  signal: new AbortController().signal,
});

const recordPublicAddresses = (run, client) =>
  takeSteps({ ...run, client, isFounded: true }, [], [publicAddresses]);

test("the cluster serves what the file says, and a second run changes nothing", async () => {
  const cluster = await served(["m1"]);
  const client = createClient({ endpoint: { kind: "unix", path: cluster.socket }, clock: systemClock });
  const { address, port } = cluster.replica.state.machines.get("m1");

  const record = async (publicAddress, mesh = undefined) => {
    const run = runWith({ mesh, machines: [{ name: "m1", address, port, publicAddress }] });
    await recordPublicAddresses(run, client);

    const [view] = (await client.machines()).machines;
    return [view.publicAddress, view.mesh, run.report.changes.length];
  };

  try {
    assert.equal(await record("192.0.2.11", mesh), ["192.0.2.11", mesh, 1]);
    assert.equal(await record("192.0.2.11", mesh), ["192.0.2.11", mesh, 0]);
    assert.equal(await record("m1.example", mesh), ["m1.example", mesh, 1]);
    assert.equal(await record(undefined), [undefined, undefined, 1]);

    for (const publicAddress of ["-v", "two words", ""]) {
      assert.is(
        (await cluster.ask("POST", "/v1/machines/m1/network", { body: { publicAddress } })).status,
        400,
      );
    }
  } finally {
    await cluster.end();
  }
});

test("a machine that was not reached keeps its address, but gets a missing one", () => {
  const failed = runWith({ mesh, machines: [{ ...m1, publicAddress: "192.0.2.99" }] });
  failed.report.fail("m1", { message: "unreachable" });
  assert.equal(planPublicAddresses(failed, [{ ...m1, mesh, publicAddress: "192.0.2.11" }]), []);
  assert.equal(planPublicAddresses(failed, [m1])[0].network, { publicAddress: "192.0.2.99", mesh });

  const unlisted = runWith({ mesh, machines: [] }, "192.0.2.11");
  assert.equal(planPublicAddresses(unlisted, [m1])[0].network, { publicAddress: "192.0.2.11", mesh });
});

test.run();
