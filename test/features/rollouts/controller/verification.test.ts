import { test } from "uvu";
import * as assert from "uvu/assert";
import { runProblem } from "../../../../src/api/contract/run-problem.ts";
import { viewUnit } from "../../../../src/api/views/unit.ts";
import { judge } from "../../../../src/cli/units/verdict.ts";
import { requestRollout } from "../../../../src/features/rollouts/requests.ts";
import { hooks } from "../../../../src/features/rollouts/routes/hooks.ts";
import { sleep } from "../../../../src/util/clock.ts";
import { leading } from "../../../core/leader/leading.ts";

const listRollouts = hooks.routes.find(({ method, path }) => `${method} ${path}` === "GET /v1/rollouts");

// What a release, a move and the client conclude from a start that is slow, unchecked, or never heard of again.

const name = "app.service";
const GLOBAL = "[X-Fleet]\nGlobal=yes\n";
const CHECKED = "[X-Flotilla]\nHealthCheck=tcp:80\n";
const refused = { kind: "bad", reason: "Connection refused" };
const forbidden = { kind: "unable", reason: "sshd does not allow port forwarding" };

async function scene(options = "") {
  const cluster = await leading("m1", "m2", "m3");
  const { requests, machines, replica, leader, pass } = cluster;
  const text = (version) => `[Service]\nExecStart=/bin/app v${version}\n${options}`;
  await cluster.start({ [name]: text(1) });
  await pass(2_000);

  /** Every later start, as "MACHINE VERSION". */
  const starts = [];

  /** What happens instead of the start of a version. */
  const instead = {};
  for (const [id, machine] of Object.entries(machines)) {
    for (const verb of ["start", "restart"]) {
      const original = machine.link[verb];
      machine.link[verb] = (unit) => {
        const version = /v\d/.exec(machine.files.get(`/run/systemd/system/${unit}`))[0];
        starts.push(`${id} ${version}`);
        return instead[version] ? instead[version](() => original(unit), machine, id) : original(unit);
      };
    }
  }

  return {
    ...{ ...cluster, starts, instead },
    release: (version) => requestRollout(requests, { units: [{ name, text: text(version) }] }, `v${version}`),
    version: () => /v\d/.exec(replica.state.units.get(name).text)[0],
    rollout: () => replica.state.rollouts.get(name),
    steps: async () => {
      const { rollouts } = await listRollouts.handle({ leading: cluster });
      return rollouts[0].steps.map(({ machine, status }) => `${machine?.id} ${status}`);
    },
    view: () => viewUnit(leader, name),
    checksGive: (result) => {
      for (const { sick } of Object.values(machines)) result ? sick.set("80", result) : sick.clear();
    },
  };
}

for (const [kind, options] of [
  ["a global unit", GLOBAL],
  ["a placed unit", ""],
]) {
  for (const silentMs of [300, 8_000]) {
    test(`a release of ${kind} stops at the machine that it cuts off, noticed after ${silentMs} ms`, async () => {
      const { release, pass, instead, cutOff, clock, starts, rollout, version } = await scene(options);
      instead.v2 = (start, { link }, id) => {
        const unanswered = link.closed.then((reason) => Promise.reject(reason));
        unanswered.catch(() => {});
        link.states = () => unanswered;
        clock.after(silentMs, () => cutOff(id));

        return start();
      };

      await release(2);
      await pass(90_000);
      assert.equal([rollout().phase, version()], ["failed", "v1"]);
      assert.match(rollout().reason, /app.service.* became unreachable/);
      assert.equal(
        starts.filter((start) => start.endsWith("v2")),
        ["m1 v2"],
      );
    });
  }
}

test("a machine that was lost before its step is reported as skipped", async () => {
  const { release, pass, cutOff, rollout, steps } = await scene(GLOBAL);
  cutOff("m3");
  await pass(20_000);
  await release(2);
  await pass(20_000);
  assert.is(rollout().phase, "completed");
  assert.equal(await steps(), ["m3 skipped", "m1 done", "m2 done"]);
});

test("a rollout waits for a machine that is briefly away, and fails if it can verify none", async () => {
  const { release, pass, cutOff, rollout, steps, version } = await scene(GLOBAL);
  const [back] = ["m1", "m2", "m3"].map(cutOff);
  await release(2);
  await pass(500);
  assert.equal([rollout().position, version()], [0, "v1"]);

  back();
  await pass(120_000);
  assert.equal(await steps(), ["m1 done", "m2 skipped", "m3 skipped"]);

  cutOff("m1");
  await pass(60_000);
  await release(3);
  await pass(240_000);
  assert.equal([rollout().phase, version()], ["failed", "v2"]);
  assert.match(rollout().reason, "no machine");
});

for (const state of ["failed", "auto-restart"]) {
  test(`a release is not judged by the previous process, which ends as ${state}`, async () => {
    const { release, pass, instead, clock, rollout, version } = await scene();
    instead.v2 = async (start, { become }) => {
      become(name, state);
      await sleep(clock, 1_000);
      return start();
    };

    await release(2);
    await pass(20_000);
    assert.equal([rollout().phase, version()], ["completed", "v2"]);
  });
}

test("a rollback ends although the previous revision keeps crashing", async () => {
  const { release, pass, instead, clock, rollout } = await scene(GLOBAL);
  const looping = new Set();
  instead.v1 = instead.v2 = async (_, { become }, id) => {
    const crash = () => {
      become(name, "activating");
      clock.after(400, () => become(name, "auto-restart"));
      clock.after(800, crash);
    };

    if (!looping.has(id)) crash();
    looping.add(id);
    return "failed";
  };

  await release(2);
  await pass(20_000);
  assert.is(rollout().phase, "failed");
});

test("a check that cannot run ends the rollout and the client's wait, and is a problem", async () => {
  const { release, pass, checksGive, rollout, view } = await scene(CHECKED);
  checksGive(forbidden);
  await release(2);
  await pass(40_000);
  assert.is(rollout().phase, "failed");
  assert.match(rollout().reason, "port forwarding");
  assert.is(judge(view(), "launched", []).kind, "failed");
  assert.equal([runProblem(view()).kind, runProblem(view()).detail], ["unit-unchecked", forbidden.reason]);
});

test("a release may take 30 s to become healthy", async () => {
  const { release, pass, checksGive, rollout } = await scene(CHECKED);
  checksGive(refused);
  await release(2);
  await pass(27_000);
  checksGive(undefined);
  await pass(10_000);
  assert.is(rollout().phase, "completed");
});

test("a release that takes longer is rolled back with the setting that helps", async () => {
  const { release, pass, checksGive, rollout } = await scene(`${CHECKED}HealthStartPeriod=10s\n`);
  checksGive(refused);
  await release(2);
  await pass(18_000);
  assert.match(rollout().reason, /Connection refused.*HealthStartPeriod=/);
});

test("a move ends when the unit is healthy, and goes back if it does not become so", async () => {
  const { requests, pass, machines, home, view } = await scene(CHECKED);
  machines.m2.sick.set("80", refused);
  await requests.move(name, "m2", "move");
  await pass(20_000);
  assert.equal([home(name), view().movingTo?.id], ["m2", "m2"]);

  await pass(20_000);
  assert.is(home(name), "m1");
});

test("a unit that was unhealthy before its move does not go back for that", async () => {
  const { requests, pass, checksGive, home, view } = await scene(CHECKED);
  checksGive(refused);
  await pass(20_000);
  await requests.move(name, "m2", "move");
  await pass(60_000);
  assert.equal([home(name), view().movingTo], ["m2", null]);
});

test.run();
