import { test } from "uvu";
import * as assert from "uvu/assert";
import type { Bus, Signal } from "../../../../src/core/machine/dbus/bus.ts";
import { createLifetime } from "../../../../src/core/machine/ssh/lifetime.ts";
import { createJobs } from "../../../../src/core/machine/systemd/systemd.ts";

const manager = { path: "/org/freedesktop/systemd1", interface: "org.freedesktop.systemd1.Manager" };

/** systemd's end: `reply` names the job of the oldest request that has none, `remove` tells that a job has ended. */
function systemd() {
  const replies: ((body: readonly [string]) => void)[] = [];
  let listener = (_signal: Signal): void => {};
  const bus: Bus = {
    call: () => new Promise((resolve) => replies.push(resolve)),
    onSignal: (next) => {
      listener = next;
    },
  };

  const life = createLifetime();
  return {
    run: createJobs(bus, life, manager),
    life,
    reply: (job: string) => replies.shift()?.([job]),
    remove: (job: string, result = "done") =>
      listener({
        ...{ kind: "signal", path: manager.path, interface: manager.interface, member: "JobRemoved" },
        body: () => [1, job, "a.service", result],
      } as unknown as Signal),
  };
}

const tick = () => new Promise((resolve) => setImmediate(resolve));

/** What `work` came to, or "hangs". */
const soon = <T>(work: Promise<T>) =>
  Promise.race([
    work,
    tick()
      .then(tick)
      .then(() => "hangs" as const),
  ]);

test("the end of a job is not missed, however many ended while requests were being queued", async () => {
  const { run, reply, remove } = systemd();
  const start = run("StartUnit", "a.service");
  for (let job = 1; job <= 5_000; job++) remove(`/job/${job}`);
  reply("/job/5001");
  remove("/job/5001", "failed");
  assert.is(await soon(start), "failed");
});

test("two requests that were merged both hear of the end, though it came with the second one's reply", async () => {
  const { run, reply, remove } = systemd();
  const first = run("StartUnit", "a.service");
  const second = run("StartUnit", "a.service");
  reply("/job/1");
  await tick();
  reply("/job/1");
  remove("/job/1");
  assert.equal([await soon(first), await soon(second)], ["done", "done"]);
});

test("the end of the connection ends every wait", async () => {
  const { run, reply, remove, life } = systemd();
  const start = run("StopUnit", "a.service").catch((error) => error);
  reply("/job/1");
  await tick();

  const reason = new Error("gone");
  life.end(reason as never);
  remove("/job/1");
  assert.is(await soon(start), reason);
});

test.run();
