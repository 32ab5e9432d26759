import { test } from "uvu";
import * as assert from "uvu/assert";
import { worded } from "../../../../src/core/cluster/events.ts";
import type { DriverAnswer } from "../../../../src/features/volumes/scripts/drivers.ts";
import { volumeOf } from "../../../../src/features/volumes/state/ownership.ts";
import { leading } from "../../../core/leader/leading.ts";

const mount = "mnt-db.mount";
const attach = "flotilla-attach@db.service";

const texts = {
  [mount]:
    "[Mount]\nWhat=/run/flotilla-volumes/db\nType=ext4\n[X-Flotilla]\nDriver=ebs\nVolume=db\nDriverTimeout=20\n",
  "app.service": "[Unit]\nRequiresMountsFor=/mnt/db\n[Service]\nExecStart=/bin/app\n",
};

const done = (output = ""): DriverAnswer => ({ kind: "done", output });

/** A volume that is in use on the machine `first`; the service and its mount are not wanted any more from `unload` on. */
async function inUse() {
  const cluster = await leading("m1", "m2");
  const { start, replica, machines, requests, pass, home } = cluster;
  await start(texts);

  const first = home(attach) ?? "";
  const other = first === "m1" ? "m2" : "m1";

  const events = () =>
    replica.state.events
      .map(worded)
      .filter(({ kind }) => kind === "volume")
      .map(({ message }) => message);

  return {
    ...{ ...cluster, first, other },
    /** Its machine is gone, and after a while nobody counts on it any more. */
    lose: async () => {
      machines[first]!.link.close(new Error("power") as never);
      await requests.desire(["app.service", mount], "inactive", "lose");
      await pass(8_000);
      assert.is(home(attach), undefined, "it was given up");
    },
    calls: (id: string) => machines[id]!.done.filter((step) => /^(owner|detach) /.test(step)),
    say: (id: string, verb: string, answer: DriverAnswer) => machines[id]!.verbs.set(`${verb} db`, answer),
    record: () => volumeOf(replica.state, "db"),
    lastEvent: () => events().at(-1),
  };
}

test("a volume that nothing needs is detached from a dead machine, by a living one", async () => {
  const { first, other, lose, calls, say, pass, record, lastEvent } = await inUse();
  say(other, "owner", done(first));
  say(other, "detach", done());
  await lose();
  await pass(3_000);
  assert.equal(calls(other), ["owner db", `detach db ${first}`]);
  assert.is(lastEvent(), `volume db detached from machine ${first} by machine ${other}`);
  assert.equal([record().holder, record().detaching], [null, null]);

  await pass(60_000);
  assert.is(calls(other).length, 2, "once");
});

test("a driver may name machines by their address", async () => {
  const { first, other, lose, calls, say, pass, record, replica } = await inUse();
  const address = replica.state.machines.get(first)?.address ?? "";
  say(other, "owner", done(address));
  say(other, "detach", { kind: "unknown" });
  await lose();
  await pass(3_000);
  assert.equal(calls(other), ["owner db", `detach db ${address}`]);
  assert.is(record().detaching?.owner, first);
});

test("its machine lives, and detaches it itself", async () => {
  const { first, other, machines, requests, calls, say, pass } = await inUse();
  say(first, "owner", done(first));
  say(first, "detach", done());

  // A fence has killed what detached it.
  machines[first]!.become(attach, "failed");
  await pass(100);
  await requests.desire(["app.service", mount], "inactive", "unload");
  await pass(5_000);
  assert.equal(calls(first), ["owner db", `detach db ${first}`]);
  assert.equal(calls(other), []);
});

test("what was detached in order is not looked for", async () => {
  const { first, other, requests, calls, pass } = await inUse();
  await requests.desire(["app.service", mount], "inactive", "unload");
  await pass(10_000);
  assert.equal([...calls(first), ...calls(other)], []);
});

test("nor what was detached in order because its mount was destroyed", async () => {
  const { first, other, requests, calls, pass, record } = await inUse();
  await requests.destroy(["app.service", mount], "destroy");
  await pass(10_000);
  assert.equal([...calls(first), ...calls(other)], []);
  assert.is(record().holder, null, "whoever has it from now on got it by somebody's hand");
});

test("a machine where somebody still uses the volume is not left before he lets go", async () => {
  const { first, other, machines, requests, calls, say, pass, home, leader } = await inUse();
  const busy = { kind: "failed", code: "volume-busy", message: "volume db is still mounted there" } as const;
  say(first, "detach", busy);
  say(other, "owner", done(first));
  say(other, "detach", done());

  // Somebody has mounted it a second time, by hand: it is unmounted, and not detached.
  const { stop } = machines[first]!.link;
  machines[first]!.link.stop = async (unit) => {
    const result = await stop(unit);
    if (unit !== attach) return result;

    machines[first]!.files.set("/run/flotilla-volumes/.db.problem", `${busy.code}\n${busy.message}\n\n`);
    machines[first]!.become(attach, "failed");
    return result;
  };

  void requests.move("app.service", other, "move").catch(() => {});
  await pass(8_000);
  assert.equal([home(attach), home(mount)], [first, undefined]);
  assert.match(
    leader.controllers.get(first)?.unitProblem(attach) ?? "",
    "volume-busy: volume db is still mounted",
  );
  assert.equal(calls(other), []);

  await pass(10_000);
  assert.equal([home(attach), home(mount)], [first, first], "it does not wait for ever");

  say(first, "detach", done());
  void requests.move("app.service", other, "again").catch(() => {});
  await pass(10_000);
  assert.equal([home(attach), home(mount)], [other, other]);
  assert.equal(new Set(calls(first)), new Set([`detach db ${first}`]));
});

test("whom nothing proves to be dead keeps it, and nobody does", async () => {
  for (const owner of ["i-stranger", ""]) {
    const { other, lose, calls, say, pass, record } = await inUse();
    say(other, "owner", done(owner));
    await lose();
    await pass(60_000);
    assert.equal(calls(other), ["owner db"]);
    assert.is(record().holder, null);
  }
});

test("a driver that fails is called again, later each time, and says so once", async () => {
  const { first, other, lose, calls, say, pass, record, replica } = await inUse();
  say(other, "owner", done(first));
  say(other, "detach", { kind: "failed", code: "driver-failed", message: "the cloud is away" });
  await lose();
  await pass(40_000);

  const detaches = () => calls(other).filter((call) => call.startsWith("detach")).length;
  assert.ok(detaches() >= 3 && detaches() <= 5, `${detaches()}`);
  assert.is(record().problem?.message, "the cloud is away");
  assert.is(
    replica.state.events.map(worded).filter(({ message }) => message.includes("the cloud is away")).length,
    1,
  );

  say(other, "detach", done());
  await pass(120_000);
  assert.is(record().holder, null);
  assert.is(record().problem, null);
});

test("nobody knows how it ended: it counts as under way until it cannot be any more", async () => {
  const { first, other, lose, calls, say, pass, record } = await inUse();
  say(other, "owner", done(first));
  say(other, "detach", { kind: "unknown" });
  await lose();
  await pass(25_000);
  assert.equal(record().detaching, { owner: first, by: other, limitS: 20 });

  say(other, "owner", done());
  await pass(20_000);
  assert.is(record().detaching, null);
  assert.is(calls(other).filter((call) => call.startsWith("detach")).length, 1);
});

test("what an older cluster began is not gone on with while its machines may use the volume", async () => {
  const { first, other, lose, calls, say, pass, record, replica } = await inUse();
  say(other, "owner", done(first));
  say(other, "detach", { kind: "unknown" });
  await lose();
  await pass(3_000);
  assert.is(record().detaching?.owner, first);

  const before = calls(other).length;
  const machine = (standing: "waiting" | "adopted") => ({ [first]: { standing, found: [] } });
  replica.state.restored = { from: "old", savedAt: 0, machines: machine("waiting") };
  say(other, "detach", done());
  await pass(120_000);
  assert.is(calls(other).length, before);

  replica.state.restored = { from: "old", savedAt: 0, machines: machine("adopted") };
  await pass(300_000);
  assert.is(record().detaching, null);
});

test("no machine has the driver: it is looked for again", async () => {
  const { first, other, lose, say, pass, record } = await inUse();
  await lose();
  await pass(10_000);
  assert.is(record().holder, first);

  say(other, "owner", done(first));
  say(other, "detach", done());
  await pass(20_000);
  assert.is(record().holder, null);
});

test.run();
