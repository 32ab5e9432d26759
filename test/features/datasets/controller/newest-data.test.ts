import { test } from "uvu";
import * as assert from "uvu/assert";
import { dropInPath } from "../../../../src/core/lease/drop-in.ts";
import { leading } from "../../../core/leader/leading.ts";

const [unit, by] = ["app.service", "app-restore.service"];

async function restoring(found: "kept" | "unmarked" = "kept") {
  const cluster = await leading("m1", "m2");
  for (const { marks } of Object.values(cluster.machines)) marks.set(by, found);

  const restore = "[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=/bin/restore\n";
  const options = `[X-Fleet]\nMachineOf=${unit}\n[X-Flotilla]\nExclusive=yes\nRestore=${unit}\n`;
  await cluster.start({
    [unit]: `[Unit]\nRequires=${by}\nAfter=${by}\n[Service]\nExecStart=/bin/app\n[X-Flotilla]\nExclusive=yes\n`,
    [by]: `${restore}${options}`,
  });

  const marksOn = (machine: string) =>
    (cluster.machines[machine]?.done ?? []).filter((one) => one.startsWith("mark"));

  return { ...cluster, marksOn, newest: () => cluster.replica.state.newestData.get(unit) };
}

test("the machine notes the placement, then it is agreed on, then the restore unit knows it", async () => {
  const { leader, home, pass, newest, marksOn, machines } = await restoring();
  await pass(1_000);

  const machine = home(unit) ?? "";
  assert.is(newest()?.machine, machine);
  assert.equal(marksOn(machine), [`mark ${by} ${newest()?.stay} after undefined`]);

  await pass(1_000);
  const dropIn = machines[machine]?.files.get(dropInPath(by)) ?? "";
  assert.match(dropIn, `Environment="FLOTILLA_NEWEST=${newest()?.stay}"`);
  assert.match(dropIn, "ExecStartPre=");
  leader.end();
});

test("another start in the same place changes nothing", async () => {
  const { leader, home, pass, newest, marksOn, requests } = await restoring();
  await pass(1_000);

  const before = newest();
  await requests.restart([unit], "again");
  await pass(2_000);
  assert.equal(newest(), before);
  assert.is(marksOn(home(unit) ?? "").length, 1);
  leader.end();
});

test("the first file of a directory that was empty for long is noticed within seconds", async () => {
  const { leader, pass, newest, machines } = await restoring("unmarked");
  await pass(80_000);
  assert.is(newest(), undefined);

  for (const { marks } of Object.values(machines)) marks.set(by, "kept");
  await pass(10_000);
  assert.ok(newest()?.isMarked);
  leader.end();
});

test("a placement that no leader has seen is recorded before the unit leaves, if the machine has noted it", async () => {
  for (const found of ["kept", "unmarked"] as const) {
    const { leader, home, pass, newest, marksOn, machines, requests } = await restoring("unmarked");
    const machine = home(unit) ?? "";
    machines[machine]?.become(unit, "inactive");
    machines[machine]?.marks.set(by, found);
    await pass(2_000);
    assert.is(newest(), undefined, "it does not run");

    const asked = marksOn(machine).at(-1);
    await requests.desire([unit], "inactive", "leave");
    await pass(2_000);
    assert.is(marksOn(machine).at(-1), `${asked} if ${unit} ran`);
    assert.is(newest()?.machine, found === "kept" ? machine : undefined);
    leader.end();
  }
});

test.run();
