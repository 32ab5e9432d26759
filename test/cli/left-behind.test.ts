import { test } from "uvu";
import * as assert from "uvu/assert";
import { worded } from "../../src/core/cluster/events.ts";
import { served } from "../api/served.ts";
import { database, unit } from "../features/datasets/decisions/database.ts";
import { buildClient, runClient } from "./flotillactl.ts";

const client = await buildClient();
test.after(client.remove);

const vault = "[Service]\nStateDirectory=a\nExecStart=/usr/bin/podman run -v v:/data image\n";
const volume = "volume v (/var/lib/containers/storage/volumes/v/_data)";

/** Runs `check` on a cluster of two machines, in which all units run on m1. */
async function withCluster(units, check) {
  const cluster = await served(["m1", "m2"]);

  const ctl = async (...args) => {
    let isDone = false;
    const ran = runClient(client.file, args, { endpoint: `unix://${cluster.socket}` }).finally(
      () => (isDone = true),
    );

    while (!isDone) await Promise.all([cluster.pass(100), new Promise((resolve) => setTimeout(resolve, 20))]);
    return ran;
  };

  try {
    await cluster.requests.setDrained("m2", true, "drain");
    await cluster.start(units);
    await cluster.requests.setDrained("m2", false, "undrain");
    await check(ctl, cluster);
  } finally {
    await cluster.end();
  }
}

/** The refusal names every directory, the lines that make it follow, and the one that gives it up. */
function expectRefusal({ stderr, exitCode }) {
  assert.is(exitCode, 1, stderr);
  for (const what of [volume, "Data=/var/lib/a and DataStandby=yes", "MaxDataLoss=infinity"]) {
    assert.match(stderr, what);
  }
}

const directoriesIn = ({ leftBehind }) => leftBehind.map(({ directory, machine }) => [directory, machine.id]);

const both = [
  ["/var/lib/a", "m1"],
  ["/var/lib/containers/storage/volumes/v/_data", "m1"],
];

const eventsOf = ({ replica }) => replica.state.events.map(worded).filter(({ kind }) => kind === "data-left");

test("ready and move name every directory, and so does an event", () =>
  withCluster({ "vault.service": vault }, async (ctl, cluster) => {
    const ready = await ctl("ready", "--no-look");
    assert.is(ready.exitCode, 1);

    assert.match(ready.stdout, `keeps /var/lib/a and ${volume} only on`);
    expectRefusal(await ctl("move", "vault.service"));

    const moved = await ctl("move", "vault.service", "--json", "--accept-data-loss");
    assert.equal(directoriesIn(JSON.parse(moved.stdout)), both);

    const [event, another] = eventsOf(cluster);
    assert.match(event.message, `/var/lib/a, ${volume}: that data was left behind on machine m1`);
    assert.is(another, undefined);
  }));

test("a drain and a reboot are refused, and a rebalance moves nothing", () =>
  withCluster({ "a.service": vault, "b.service": vault }, async (ctl) => {
    assert.equal(JSON.parse((await ctl("rebalance", "--dry-run", "--json")).stdout), []);

    const reboot = await ctl("machine", "reboot", "m1", "--dry-run", "--json");
    assert.equal(directoriesIn(JSON.parse(reboot.stdout).machines[0].groups[0]), both);
    expectRefusal(await ctl("machine", "reboot", "m1"));
    expectRefusal(await ctl("machine", "drain", "m1"));
  }));

test("disposable state passes ready, and moves", () =>
  withCluster({ "vault.service": `${vault}[X-Flotilla]\nMaxDataLoss=infinity\n` }, async (ctl) => {
    const { stdout } = await ctl("ready", "--no-look");
    assert.match(stdout, /^The only service would survive.*MaxDataLoss=infinity allows that/s);
    assert.is((await ctl("move", "vault.service")).exitCode, 0);
  }));

test("a rollout that adds Data= does not warn that the directory is not saved", () =>
  withCluster({ "a.service": "[Service]\nStateDirectory=a b\nExecStart=/bin/x\n" }, async (_, cluster) => {
    const text =
      "[Service]\nStateDirectory=a b\nExecStart=/bin/x\n[X-Flotilla]\nData=/var/lib/a\nDataStandby=btrfs\n";

    const { json } = await cluster.ask("POST", "/v1/rollouts", {
      body: { units: [{ name: "a.service", text }] },
    });
    assert.equal(json.units[0].warnings, []);
  }));

test("a restored service reports the directory that its snapshot lacks", async () => {
  const { move, told, home } = await database({ options: "[Service]\nStateDirectory=db uploads" });
  assert.is(await move("m2", true), "ok");
  assert.is(home(unit), "m2");
  assert.is(told("data-restored").length, 1);
  assert.is(told("data-left").filter((message) => message.includes("in /var/lib/uploads:")).length, 1);
});

test.run();
