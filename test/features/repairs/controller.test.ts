import { test } from "uvu";
import * as assert from "uvu/assert";
import { beginRepair, endRepair } from "../../../src/features/repairs/requests.ts";
import { outcomeKey } from "../../../src/features/repairs/state.ts";
import { sleep } from "../../../src/util/clock.ts";
import { leading } from "../../core/leader/leading.ts";

const unit = "app.service";

const text =
  "[Service]\nExecStart=/bin/app\n[X-Flotilla]\nData=/var/lib/app\nDataStandby=btrfs\nFailoverDelay=10min\n";

/** A stopped service whose data pass from the cache to the disk with a flush, and from there to the standby with a snapshot. */
async function stoppedService() {
  const cluster = await leading("m1", "m2");
  const { leader, pass } = cluster;
  await cluster.start({ [unit]: text });
  await cluster.requests.desire([unit], "loaded", "stop");
  await pass(5_000);

  const data = { cache: "", disk: "", standby: "" };

  const flushData = async () => {
    data.disk = data.cache;
  };

  cluster.backup = async () => {
    data.standby = data.disk;
    return { snapshots: [] };
  };

  const home = cluster.home(unit);
  const { link } = cluster.machines[home];
  link.flushData = flushData;

  /** Runs a command that writes its ID, and returns the problems of saving that. */
  const run = async (id: string, meanwhile = () => {}, waitMs = 10_000) => {
    const request = { unit, id, signal: new AbortController().signal };
    const begun = beginRepair(leader, request);
    await pass(1_000);
    assert.is(await begun, "ready");

    data.cache = id;
    meanwhile();
    void endRepair(leader, request);
    await pass(waitMs);

    return leader.view.state.answers.get(outcomeKey(id))?.value;
  };

  const disconnect = (ms: number) => {
    const reconnect = cluster.cutOff(home);
    cluster.clock.after(ms, () => Object.assign(reconnect().link, { flushData }));
  };

  return { cluster, link, data, run, disconnect };
}

test("the standby gets the writes of each command", async () => {
  const { data, run } = await stoppedService();
  for (const id of ["first", "second"]) assert.equal([await run(id), data.standby], [[], id]);
});

test("the snapshot waits for a machine that takes over a minute to install the backup unit", async () => {
  const { cluster, link, data, run } = await stoppedService();

  const slowDown = () => {
    const { writeFiles } = link;
    const stall = sleep(cluster.clock, 65_000);
    link.writeFiles = (files) => stall.then(() => writeFiles(files));
  };

  assert.equal([await run("slow", slowDown, 75_000), data.standby], [[], "slow"]);
});

test("the snapshot is repeated if the connection breaks", async () => {
  const { link, data, run, disconnect } = await stoppedService();
  link.flushData = async () => {
    disconnect(500);
    throw new Error("connection lost");
  };

  assert.equal([await run("cut", undefined, 15_000), data.standby], [[], "cut"]);
});

test("a failed snapshot is reported, and ends the reservation", async () => {
  const { cluster, run } = await stoppedService();
  cluster.backup = () => Promise.reject(new Error("no room"));
  assert.equal([await run("full"), cluster.replica.state.repairs.size], [["no room"], 0]);
});

test.run();
