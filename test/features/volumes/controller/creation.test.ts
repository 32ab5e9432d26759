import { test } from "uvu";
import * as assert from "uvu/assert";
import { isNewVolume } from "../../../../src/features/volumes/state/ownership.ts";
import { hooks } from "../../../../src/features/volumes/state.ts";
import { leading } from "../../../core/leader/leading.ts";

const mount = "mnt-db.mount";
const attach = "flotilla-attach@db.service";

const units = (options = "VolumeSize=1G", type = "ext4") => ({
  [mount]: `[Mount]\nWhat=/run/flotilla-volumes/db\nType=${type}\n[X-Flotilla]\nDriver=ebs\nVolume=db\n${options}\n`,
});

const created = { kind: "done", output: "created" };

async function open() {
  const cluster = await leading("m1", "m2");
  const calls = [];
  const driver = { answer: created };

  for (const [machine, { link }] of Object.entries(cluster.machines)) {
    link.callDriver = async (_, call) => {
      if (call.verb !== "create") return { kind: "done", output: "" };
      calls.push({ machine, bytes: call.sizeBytes });
      return driver.answer;
    };
  }

  return { ...cluster, calls, driver };
}

test("a volume is created at its first use, by the machine that gets it, and never again", async () => {
  const { start, requests, pass, calls, home } = await open();
  await requests.submit([{ name: mount, text: units()[mount] }], { desired: "inactive" }, "submit");
  await pass(5_000);
  assert.equal(calls, []);

  await start(units());
  assert.equal(calls, [{ machine: home(attach), bytes: 2 ** 30 }]);

  await requests.destroy([mount], "destroy");
  await pass(5_000);
  assert.is(home(attach), undefined);

  await start(units("VolumeSize=2G"));
  assert.ok(home(attach));
  assert.is(calls.length, 1);
});

for (const [answer, reason] of [
  [{ kind: "unable" }, "creating volume db"],
  [{ kind: "failed", code: "driver-failed", message: "no quota" }, "driver-failed: no quota"],
]) {
  test(`nothing is placed until the creation is recorded: ${answer.kind}`, async () => {
    const { start, pass, driver, home, leader, replica } = await open();
    driver.answer = answer;
    await start(units());
    await pass(30_000);
    assert.is(home(attach), undefined);
    assert.is(leader.placer.refusals(mount)[0].message, reason);
    assert.ok(replica.state.events.filter(({ kind }) => kind === "volume").length <= 1);

    driver.answer = created;
    await pass(30_000);
    assert.ok(home(attach));
  });
}

test("a size that is added to a volume that was attached creates nothing", async () => {
  const { start, calls } = await open();
  await start(units(""));
  await start(units());
  assert.equal(calls, []);
});

test("a size that is added to a volume that never could be attached creates it", async () => {
  const { start, calls, machines } = await open();
  for (const { link } of Object.values(machines)) link.start = async () => "failed";
  await start(units(""));
  await start(units());
  assert.is(calls.length, 1);
});

test("a machine that was lost may have attached the volume unobserved", async () => {
  const { start, calls, machines, cutOff, home, pass } = await open();
  for (const { link } of Object.values(machines)) link.start = () => new Promise(() => {});
  await start(units(""));
  cutOff(home(attach));
  await pass(20_000);
  await start(units());
  assert.equal(calls, []);
});

test("a restored cluster creates no volume that the former one may have created since", async () => {
  const { start, driver, replica } = await open();
  driver.answer = { kind: "failed", code: "driver-failed", message: "no quota" };
  await start(units());
  assert.ok(isNewVolume(replica.state, "db"));
  assert.not.ok(isNewVolume({ ...replica.state, ...hooks.restored(replica.state) }, "db"));
});

test("a size that cannot be used is refused", async () => {
  const { start, replica } = await open();
  for (const [texts, message] of [
    [units("VolumeSize=big"), "invalid value: VolumeSize=big"],
    [units("VolumeSize=10"), "invalid value: VolumeSize=10"],
    [units("VolumeSize=1G\nDriver=drbd"), "requires Driver=loop or Driver=ebs"],
    [units("VolumeSize=1G\nVolume=vol-0123abcd"), "EC2 chooses the ID"],
    [units("VolumeSize=1G", "xfs"), "Type=xfs"],
    [{ "a.service": "[Service]\nExecStart=/bin/a\n[X-Flotilla]\nVolumeSize=1G\n" }, "requires Driver="],
  ]) {
    assert.match(await start(texts).then(() => "accepted", String), message);
  }

  assert.is(replica.state.units.size, 0);
});

test.run();
