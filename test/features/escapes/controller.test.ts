import { test } from "uvu";
import * as assert from "uvu/assert";
import { leading } from "../../core/leader/leading.ts";

const unit = "app.service";

for (const [what, cgroup, searches, isRefused] of [
  ["a service of the machine", "/system.slice/collector.service", 99, true],
  ["a login", "/user.slice/user-0.slice/session-4.scope", 99, true],
  ["a process that ends soon", "/system.slice/cron.service", 1, false],
  ["a container that ends with the unit", "/system.slice/docker-1f.scope", 99, false],
] as const) {
  test(`a move ${isRefused ? "is refused before the stop" : "proceeds"} if ${what} writes to the data`, async () => {
    const { start, pass, requests, machines, home } = await leading("m1", "m2");
    await start({
      [unit]:
        "[Service]\nExecStart=/bin/x\nStateDirectory=app\n[X-Flotilla]\nExclusive=yes\nMaxDataLoss=infinity\n",
    });

    const host = machines[home(unit)!]!;
    let left: number = searches;
    host.link.findEscapes = async () =>
      left-- > 0 && (isRefused || host.active.get(unit) === "active")
        ? [{ unit, pid: 7, cgroup, claim: "/var/lib/app" }]
        : [];

    const result = requests.move(unit, undefined, "move").then(() => "moved", String);
    await pass(10_000);

    assert.match(
      await result,
      isRefused ? `nothing was stopped: process 7 in ${cgroup}` : "moved",
      await result,
    );
    assert.is(host.done.includes(`stop ${unit}`), !isRefused);
  });
}

test.run();
