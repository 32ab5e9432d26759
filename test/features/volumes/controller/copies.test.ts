import { test } from "uvu";
import * as assert from "uvu/assert";
import { worded } from "../../../../src/core/cluster/events.ts";
import { viewVolumes } from "../../../../src/features/volumes/routes/hooks.ts";
import type { CopiesAnswer } from "../../../../src/features/volumes/state/replicas.ts";
import { leading } from "../../../core/leader/leading.ts";

const mount = "mnt-db.mount";
const text = "[Mount]\nWhat=m1:/db\n[X-Flotilla]\nAccess=shared\nDriver=gluster\nVolume=db\n";

const told = (...states: ("whole" | "rebuilding" | "away")[]): CopiesAnswer => ({
  kind: "reported",
  copies: states.map((state, i) => ({
    ...{ name: `m${i + 1}`, state },
    left: state === "rebuilding" ? { amount: 7, unit: "entries" } : null,
  })),
});

async function running(...machines: readonly string[]) {
  const cluster = await leading(...machines);

  const say = (answer: CopiesAnswer, ...ids: string[]) => {
    for (const id of ids.length > 0 ? ids : machines) cluster.machines[id]?.copies.set("db", answer);
  };

  return {
    ...cluster,
    say,
    asked: (id: string) => cluster.machines[id]?.done.filter((step) => /^copies db\b/.test(step)).length ?? 0,
    view: () => viewVolumes(cluster.leader)[0]?.copies,
    events: () =>
      cluster.replica.state.events
        .map(worded)
        .filter(({ kind }) => kind === "copies")
        .map(({ message }) => message),
  };
}

test("the driver of a mount is asked, and what it tells is seen", async () => {
  const { start, say, view, pass, events } = await running("m1", "m2");
  say(told("whole", "whole"));
  await start({ [mount]: text });

  assert.equal(
    view()?.each.map(({ state, machine }) => `${machine?.id} ${state}`),
    ["m1 whole", "m2 whole"],
  );

  say(told("whole", "away"));
  await pass(6_000);
  say(told("whole", "rebuilding"));
  await pass(3_000);
  assert.equal(view()?.each[1]?.left, { amount: 7, unit: "entries" });

  say(told("whole", "whole"));
  await pass(3_000);
  assert.is(events().length, 4);
  assert.match(
    events().at(-1) ?? "",
    /the replica on m2 is in sync again after \d+ s: 2 of 2 replicas in sync/,
  );
});

test("a driver is told which copies are agreed to be old, as soon as they are", async () => {
  const { start, say, pass, machines } = await running("m1");
  say(told("whole", "whole"));
  await start({ [mount]: text });
  await pass(6_000);

  const questions = () => machines["m1"]?.done.filter((step) => step.startsWith("copies")) ?? [];
  const before = questions().length;
  say(told("whole", "away"));
  await pass(5_500);
  assert.equal(questions().slice(before, before + 2), ["copies db", "copies db m2"]);

  say(told("whole", "whole"));
  await pass(10_000);
  assert.is(questions().at(-1), "copies db");
});

test("a machine that has it mounted is asked before others, and others where it cannot tell", async () => {
  const { start, say, asked, home, pass, view } = await running("m1", "m2", "m3");
  say(told("whole"), "m3");
  await start({ [mount]: text });
  assert.is(view()?.each.length, 1);

  say(told("whole"));
  await start({ "a.service": "[Unit]\nRequiresMountsFor=/mnt/db\n[Service]\nExecStart=/bin/a\n" });

  const counts = () => ["m1", "m2", "m3"].map((id) => [id, asked(id)] as const);
  await pass(6_000);

  const before = counts();
  await pass(20_000);

  const again = counts().filter(([id, count]) => !before.some((one) => one[0] === id && one[1] === count));
  assert.equal(
    again.map(([id]) => id),
    [home("a.service")],
  );
});

test("where a volume is being attached its driver is asked at once: it may wait until another copy is agreed to be old", async () => {
  const { start, say, home, pass, machines, leader } = await running("m1", "m2");
  const drbd = "[Mount]\nWhat=/dev/drbd0\nWhere=/mnt/db\nType=ext4\n[X-Flotilla]\nDriver=drbd\nVolume=db\n";
  say(told("whole", "whole"));
  await start({ [mount]: drbd });
  await pass(20_000);

  const attach = "flotilla-attach@db.service";
  const at = home(attach);
  say({ kind: "silent" });
  say(told("whole", "away"), at);
  machines[at]?.become(attach, "auto-restart");
  await pass(1_500);

  assert.equal(
    leader.view.state.copies.get(mount)?.copies.map(({ state }) => state),
    ["whole", "away"],
  );
  assert.is(machines[at]?.done.filter((step) => step.startsWith("copies")).at(-1), "copies db m2");
});

test("where nobody can tell it is asked rarely, and nothing is said", async () => {
  const { start, asked, pass, view, events } = await running("m1");
  await start({ [mount]: text });
  await pass(50_000);
  assert.is(asked("m1"), 1);
  assert.is(view(), null);
  assert.equal(events(), []);
});

test("a driver that fails is a state and an event, and asked again", async () => {
  const { start, say, pass, view, events } = await running("m1");
  say({ kind: "failed", problem: { code: "driver-timeout", message: "too slow" } });
  await start({ [mount]: text });
  assert.is(view(), null);

  await pass(25_000);
  assert.equal(view(), { each: [], problem: { code: "driver-timeout", message: "too slow" } });

  say(told("whole"));
  await pass(11_000);
  assert.is(view()?.problem, null);
  assert.is(events().length, 2);
});

test("a driver that some machines lack is no problem while another one has it", async () => {
  const { start, say, view } = await running("m1", "m2");
  say({ kind: "failed", problem: { code: "driver-missing", message: "there is none" } }, "m1");
  say(told("whole"), "m2");
  await start({ [mount]: text });
  assert.is(view()?.problem, null);
});

test("a mount that is gone is not asked about any more", async () => {
  const { start, say, asked, requests, pass } = await running("m1");
  say(told("whole"));
  await start({ [mount]: text });
  await requests.destroy([mount], "destroy");

  const before = asked("m1");
  await pass(30_000);
  assert.is(asked("m1"), before);
});

test.run();
