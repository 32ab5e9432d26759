import { test } from "uvu";
import * as assert from "uvu/assert";
import { FlotillaError } from "../../../../src/util/error.ts";
import { leading } from "../../../core/leader/leading.ts";

const service = "[Service]\nExecStart=/bin/x\n";

const group = {
  "redis.service": "[Unit]\nRequiresMountsFor=/srv/d\n[Service]\nExecStart=/bin/redis\n",
  "srv-d.mount": "[Mount]\nWhat=/dev/d\nWhere=/srv/d\nType=ext4\n",
};

const pinned = `${service}[X-Fleet]\nMachineID=m1\n`;

async function drained(units: Readonly<Record<string, string>>) {
  const cluster = await leading("m1", "m2");
  await cluster.start(units);

  let key = 0;

  const drain = async (machine: string, isDrained = true) => {
    await cluster.requests.setDrained(machine, isDrained, `drain-${++key}`);
    await cluster.pass(100);
  };

  return { ...cluster, drain, progress: (id: string) => cluster.leader.drains.progress(id) };
}

test("groups leave a drained machine, and nothing comes to it", async () => {
  const { drain, pass, home, machines, progress, start, leader, logged } = await drained({
    ...group,
    "x.service": service,
  });

  const from = home("redis.service") ?? "";
  const to = from === "m1" ? "m2" : "m1";
  await drain(from);
  await pass(10_000);
  assert.equal(progress(from), { left: 0, moving: null, stuck: [] });

  for (const unit of ["redis.service", "srv-d.mount", "x.service"]) {
    assert.is(home(unit), to);
    assert.is(machines[to]?.active.get(unit), "active");
    assert.is.not(machines[from]?.active.get(unit), "active");
  }

  assert.not.match(logged.join("\n"), "could not move");
  await start({ "y.service": service });
  assert.is(home("y.service"), to);
  assert.is(leader.drains.progress(to), undefined);

  await drain(from, false);
  await start({ "z.service": service });
  assert.is(home("z.service"), from);
  assert.is(progress(from), undefined);
});

test("what cannot move stays with the reason, and goes as soon as it can", async () => {
  const { drain, pass, home, progress, start } = await drained({ "pinned.service": pinned });
  await drain("m1");
  await pass(5_000);

  const { left, stuck } = progress("m1")!;
  assert.is(left, 1);
  assert.match(stuck[0]?.reason ?? "", /pinned\.service requires machine m1/);
  assert.is(home("pinned.service"), "m1");

  await start({ "pinned.service": service });
  await pass(10_000);
  assert.is(home("pinned.service"), "m2");
  assert.is(progress("m1")?.left, 0);
});

test("what does not become active elsewhere comes back to the drained machine, and is left alone there", async () => {
  const { drain, pass, home, machines, progress } = await drained({ "x.service": service });
  const from = home("x.service") ?? "";
  let isBroken = true;
  const other = machines[from === "m1" ? "m2" : "m1"]!;
  const { start } = other.link;

  other.link.start = async (unit) => {
    const result = await start(unit);
    if (isBroken) other.become(unit, "failed");
    return result;
  };

  await drain(from);
  await pass(30_000);
  assert.is(home("x.service"), from);
  assert.match(progress(from)?.stuck[0]?.reason ?? "", /did not become active on .* and was moved back/);

  const starts = other.done.filter((step) => step === "start x.service").length;
  await pass(120_000);
  assert.is(other.done.filter((step) => step === "start x.service").length, starts);

  isBroken = false;
  await drain(from);
  await pass(10_000);
  assert.is.not(home("x.service"), from);
});

test("a mount that stays busy: the group comes back to the drained machine, which says who uses it", async () => {
  const { drain, pass, home, machines, progress } = await drained(group);
  const from = home("redis.service") ?? "";
  machines[from]!.results.set("stop srv-d.mount", "failed");
  machines[from]!.users.push("bash (pid 7, user root)");
  await drain(from);
  await pass(20_000);
  assert.is(home("redis.service"), from);
  assert.is(machines[from]?.active.get("redis.service"), "active");
  assert.match(progress(from)?.stuck[0]?.reason ?? "", /\/srv\/d is in use by bash \(pid 7, user root\)/);
});

test("a unit counts as moving until it runs on its new machine, however long that takes", async () => {
  const { drain, pass, home, machines, progress } = await drained({ "x.service": service });
  const from = home("x.service") ?? "";
  const other = machines[from === "m1" ? "m2" : "m1"]!;
  const { start } = other.link;
  let finish = () => {};

  other.link.start = (unit) =>
    unit === "x.service"
      ? new Promise<void>((resolve) => (finish = resolve)).then(() => start(unit))
      : start(unit);

  await drain(from);
  for (const ms of [10_000, 200_000]) {
    await pass(ms);
    assert.equal([progress(from)?.left, progress(from)?.moving], [0, "x.service"]);
  }

  finish();
  await pass(5_000);
  assert.is(progress(from)?.moving, null);
});

test("a move that a restart has outdated is tried again at once", async () => {
  const { drain, pass, home, leader, logged } = await drained({ "x.service": service });
  const from = home("x.service");
  const { propose } = leader;
  let moves = 0;

  leader.propose = async (command, ...rest) => {
    if (command.kind === "move" && ++moves === 1) {
      throw new FlotillaError("stale-decision", "the placements changed");
    }

    return propose(command, ...rest);
  };

  await drain(from);
  await pass(3_000);

  assert.is(moves, 2);
  assert.is.not(home("x.service"), from);
  assert.not.match(logged.join("\n"), "could not move");
});

test("a running job keeps its group on the machine until it ends, and holds up no other", async () => {
  const { requests, start, drain, pass, home, machines, progress } = await drained({});
  await drain("m2");
  await requests.submit([{ name: "job.service", text: `${service}Type=oneshot\n` }], { replace: false }, "j");
  await start({ "job.timer": "[Timer]\nOnCalendar=daily\n", "x.service": service });
  await drain("m2", false);

  machines.m1.become("job.service", "activating");
  await drain("m1");
  await pass(200_000);
  assert.equal([home("job.timer"), home("x.service")], ["m1", "m2"]);
  assert.equal([progress("m1").step, progress("m1").stuck], ["waiting for the job job.service", []]);

  await pass(3_600_000);
  assert.is(machines.m1.active.get("job.service"), "activating");
  assert.match(progress("m1").stuck[0].reason, "job.service is still running");

  machines.m1.become("job.service", "inactive");
  await pass(10_000);
  assert.equal(progress("m1"), { left: 0, moving: null, stuck: [] });
});

test.run();
