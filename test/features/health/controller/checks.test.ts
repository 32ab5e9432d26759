import { test } from "uvu";
import * as assert from "uvu/assert";
import { viewUnit } from "../../../../src/api/views/unit.ts";
import { loadState, saveState } from "../../../../src/core/cluster/state.ts";
import { leading } from "../../../core/leader/leading.ts";

const unit = "web.service";

const text = (lines: string) =>
  `[Service]\nExecStart=/bin/web\n[X-Flotilla]\nHealthCheck=tcp:80\nHealthInterval=1s\nHealthStartPeriod=0\n${lines}`;

const ill = { kind: "bad", reason: "nobody listens" } as const;

/** A cluster with the unit running, and words for how it is. */
async function running(lines: string, ...machines: readonly string[]) {
  const cluster = await leading(...machines);
  await cluster.start({ [unit]: text(lines) });

  const { leader, replica, home } = cluster;

  const onEach = (run: (machine: (typeof cluster.machines)[string]) => void) =>
    Object.values(cluster.machines).forEach(run);

  return {
    ...cluster,
    health: () => viewUnit(leader, unit)?.health?.status,
    startsOn: (id: string) =>
      cluster.machines[id]?.done.filter((step) => /^(re)?start web/.test(step)).length ?? 0,
    sicken: (id = home(unit)) => cluster.machines[id ?? ""]?.sick.set("80", ill),
    mend: () => onEach(({ sick }) => sick.clear()),
    kinds: () => replica.state.events.map(({ kind }) => kind),
  };
}

test("a unit that runs is asked, and becomes unhealthy and healthy again", async () => {
  const { health, sicken, mend, pass, replica, leader, home, kinds } = await running("", "m1", "m2");
  assert.is(health(), "healthy");

  sicken();
  await pass(1_500);
  assert.is(health(), "healthy");

  await pass(2_500);
  assert.is(health(), "unhealthy");
  assert.is(replica.state.ailments.get(unit)?.reason, "nobody listens");
  assert.is(loadState(saveState(replica.state)).ailments.get(unit)?.machine, home(unit));

  await pass(60_000);
  assert.is(replica.state.failures.size, 0);
  assert.is(leader.remedies.outlook(unit).problem, undefined);

  mend();
  await pass(2_000);
  assert.is(health(), "healthy");
  assert.equal(
    kinds().filter((kind) => /healthy/.test(kind)),
    ["unhealthy", "healthy"],
  );
});

test("OnUnhealthy=restart starts it anew, ever later, until the limit", async () => {
  const { startsOn, sicken, mend, pass, replica, leader, health, home } = await running(
    "OnUnhealthy=restart\n",
    "m1",
  );
  assert.is(startsOn("m1"), 1);

  sicken();
  await pass(20_000);
  assert.is.not(startsOn("m1"), 1);

  await pass(120_000);
  assert.is(startsOn("m1"), 4);
  assert.is(replica.state.failures.get(unit)?.length, 4);
  assert.match(leader.remedies.outlook(unit).problem ?? "", /failed 4 times within an hour/);
  assert.is(health(), "unhealthy");
  assert.is(home(unit), "m1");
  assert.is(replica.state.rests.size, 0);

  await pass(4_000_000);
  leader.remedies.look([unit]);
  await pass(20_000);
  assert.is(startsOn("m1"), 4, "it is left as it is until somebody starts it");
  assert.match(leader.remedies.outlook(unit).problem ?? "", /failed 4 times within an hour/);

  mend();
  await pass(10_000);
  sicken();
  await pass(20_000);
  assert.ok(startsOn("m1") > 4, "it was well meanwhile");
});

test("a restart that helps is the end of it", async () => {
  const { machines, startsOn, sicken, mend, pass, health } = await running("OnUnhealthy=restart\n", "m1");
  const link = machines["m1"]!.link;
  for (const verb of ["start", "restart"] as const) {
    const before = link[verb];
    link[verb] = (name) => {
      mend();
      return before(name);
    };
  }

  sicken();
  await pass(60_000);
  assert.is(startsOn("m1"), 2);
  assert.is(health(), "healthy");
});

test("OnUnhealthy=move takes it to where it is well", async () => {
  const { home, sicken, pass, health, replica } = await running("OnUnhealthy=move\n", "m1", "m2");
  const first = home(unit);
  sicken();
  await pass(20_000);
  assert.is.not(home(unit), first);
  assert.is(health(), "healthy");
  assert.is(replica.state.ailments.size, 0);
  assert.equal(
    replica.state.failures.get(unit)?.map(({ machine }) => machine),
    [first],
  );
  assert.is(replica.state.stays.get(unit)?.[0]?.left?.why, "it was moved: the unit was unhealthy");
});

test("with nowhere to go it stays, and says why", async () => {
  const { home, sicken, pass, leader } = await running("OnUnhealthy=move\n", "m1");
  sicken();
  await pass(20_000);
  assert.is(home(unit), "m1");
  assert.match(leader.remedies.outlook(unit).problem ?? "", /there is no other machine/);
});

test("what fails while it is unhealthy is left to OnFailure=, though its start counts as failed already", async () => {
  const { home, machines, sicken, pass, replica, kinds } = await running(
    "OnUnhealthy=restart\nOnFailure=stay\n",
    "m1",
    "m2",
  );

  const first = home(unit) ?? "";
  sicken();
  while (!kinds().includes("unhealthy")) await pass(100);
  machines[first]?.become(unit, "failed");
  await pass(20_000);
  assert.is(home(unit), first);
  assert.is(replica.state.rests.get(unit)?.kind, "given-up");
  assert.is(replica.state.failures.get(unit)?.length, 1);
});

test("what fails just before its restart is left to OnFailure=, too", async () => {
  const { home, machines, sicken, pass, replica, kinds, startsOn } = await running(
    "OnUnhealthy=restart\nOnFailure=stay\n",
    "m1",
  );
  sicken();
  while (!kinds().includes("unhealthy")) await pass(10);
  await pass(900);
  machines["m1"]?.become(unit, "failed");
  await pass(20_000);
  assert.is(startsOn("m1"), 1);
  assert.is(replica.state.rests.get(unit)?.kind, "given-up");
  assert.is(home(unit), "m1");
});

test("restarts for its health count against the limit of its moves", async () => {
  const { home, machines, sicken, pass, replica } = await running(
    "OnUnhealthy=restart\nOnFailure=move\n",
    "m1",
    "m2",
  );

  const first = home(unit) ?? "";
  sicken();
  await pass(120_000);
  assert.is(replica.state.failures.get(unit)?.length, 4);

  machines[first]?.become(unit, "failed");
  await pass(60_000);
  assert.is(home(unit), first);
  assert.match(replica.state.rests.get(unit)?.reason ?? "", /failed 4 times/);
});

test("checks that fail during the pause of a snapshot do not count", async () => {
  const { health, machines, pass, replica } = await running("OnUnhealthy=restart\n", "m1");
  machines["m1"]?.sick.set("80", { ...ill, isPaused: true });
  await pass(60_000);
  assert.equal([health(), replica.state.failures.size], ["healthy", 0]);
});

test("a pause does not use up the start period", async () => {
  const { machines, start, pass, leader } = await leading("m1");
  machines["m1"]?.sick.set("80", { ...ill, isPaused: true });
  await start({ [unit]: text("").replace("HealthStartPeriod=0", "HealthStartPeriod=10s") });
  await pass(60_000);
  machines["m1"]?.sick.set("80", ill);
  await pass(6_000);
  assert.is(leader.healthChecks.of(unit)?.health, "starting");

  await pass(10_000);
  assert.is(leader.healthChecks.of(unit)?.health, "unhealthy");
});

test("what does not run, and what says no HealthCheck=, is not asked", async () => {
  const cluster = await leading("m1");
  let asked = 0;
  cluster.machines["m1"]!.link.checkHealth = async () => {
    asked++;
    return { kind: "good" };
  };

  await cluster.start({ "plain.service": "[Service]\nExecStart=/bin/plain\n" });
  await cluster.pass(60_000);
  assert.is(asked, 0);

  await cluster.start({ [unit]: text("") });
  await cluster.requests.desire([unit], "loaded", "load");
  await cluster.pass(1_000);
  asked = 0;
  await cluster.pass(60_000);
  assert.is(asked, 0);
  assert.is(cluster.leader.healthChecks.of(unit)?.health, "unknown");
  assert.is(cluster.leader.healthChecks.of("plain.service"), undefined);
});

test("a unit that has recovered while nobody reached its machine is not restarted", async () => {
  const cluster = await running("OnUnhealthy=restart\n", "m1");
  const { cutOff, clock, machines, pass, sicken, kinds, health } = cluster;
  sicken();
  while (!kinds().includes("unhealthy")) await pass(10);

  // Its lease is renewed once more, so that it is not lost at once.
  Object.assign(machines["m1"]!.link, { reading: { machineCs: 0, receivedAtMs: clock.now() } });
  await pass(300);

  const reachAgain = cutOff("m1");
  await pass(1_000);

  const { done } = reachAgain();
  await pass(20_000);
  assert.not.ok(kinds().includes("lost"));
  assert.is(health(), "healthy");
  assert.equal(
    done.filter((step) => /^(re)?start web/.test(step)),
    [],
  );
});

test.run();
