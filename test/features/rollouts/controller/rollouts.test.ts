import { test } from "uvu";
import * as assert from "uvu/assert";
import { requestRollout } from "../../../../src/features/rollouts/requests.ts";
import { leading } from "../../../core/leader/leading.ts";

const TEMPLATE = "web@.service";
const instances = [1, 2, 3].map((number) => `web@${number}.service`);

const web = (version, more = "") =>
  `[Service]\nExecStart=/bin/web v${version}\n[X-Flotilla]\nPort=http:808%i\n${more}`;

const proxy = "[Service]\nExecStart=/bin/proxy\n[X-Flotilla]\nUpstream=WEB=web@.service\n";
const agent = (version) => `[Service]\nExecStart=/bin/agent v${version}\n[X-Fleet]\nGlobal=yes\n`;

async function scene(more = "") {
  const cluster = await leading("m1", "m2", "m3");
  const { requests, machines, replica, clock } = cluster;

  /** Every start, as "UNIT VERSION" or "MACHINE VERSION" for the global unit, and every update of the proxy. */
  const log = [];
  const broken = new Set();
  for (const [id, { link, files, become }] of Object.entries(machines)) {
    for (const verb of ["start", "restart"]) {
      const original = link[verb];
      link[verb] = async (unit) => {
        const version = /v\d/.exec(files.get(`/run/systemd/system/${unit}`) ?? "")?.[0];
        const start = `${unit === "agent.service" ? id : unit.replace(".service", "")} ${version}`;
        if (version) log.push(start);

        const result = await original(unit);
        if (broken.has(start)) clock.after(100, () => become(unit, "failed"));
        return result;
      };
    }

    link.setUpstreams = async (_, text) =>
      void log.push(
        `proxy ${text
          .match(/(?<=:808)\d/g)
          .sort()
          .join("")}`,
      );
  }

  await requests.submit(
    [{ name: TEMPLATE, text: web(1, more) }],
    { desired: undefined, replace: true },
    "template",
  );

  await cluster.start(Object.fromEntries(instances.map((name) => [name, web(1, more)])));
  log.length = 0;

  let key = 0;
  const all = [TEMPLATE, ...instances];
  return {
    ...{ ...cluster, log, broken },
    release: (version) =>
      requestRollout(
        requests,
        { units: all.map((name) => ({ name, text: web(version, more) })) },
        `k${++key}`,
      ),
    versions: () => all.map((name) => /v(\d)/.exec(replica.state.units.get(name).text)[1]).join(""),
    rollout: (name = TEMPLATE) => replica.state.rollouts.get(name),
  };
}

test("a rollout changes the template, and then one instance at a time", async () => {
  const { release, pass, versions, rollout, log } = await scene();
  await release(2);
  await pass(5_000);
  assert.is(versions(), "2211", "the first instance is the canary");

  await pass(10_000);
  assert.equal([versions(), rollout().phase, rollout().contents], ["2222", "completed", []]);
  assert.equal(log, ["web@1 v2", "web@2 v2", "web@3 v2"]);
});

test("a release that adds MaxPerMachine= moves the surplus instances, and only those", async () => {
  const { requests, start, pass, replica } = await leading("m1", "m2", "m3");
  await start(Object.fromEntries(instances.map((name) => [name, web(1, "[X-Fleet]\nMachineID=m1\n")])));

  await requestRollout(
    requests,
    { units: instances.map((name) => ({ name, text: web(2, "MaxPerMachine=2\n") })) },
    "k",
  );

  await pass(30_000);
  const homes = instances.map((name) => replica.state.placements.get(name).machine);
  assert.is(homes.filter((machine) => machine === "m1").length, 2, homes.join());
  assert.is(replica.state.rollouts.get(TEMPLATE).phase, "completed");
});

test("MinHealthyTime= applies to every instance", async () => {
  const { release, pass, versions } = await scene("MinHealthyTime=20s\n");
  await release(2);
  await pass(40_000);
  assert.is(versions(), "2221");
});

test("a failure of the last instance rolls back the other instances and the template", async () => {
  const { release, pass, versions, rollout, log, broken } = await scene();
  broken.add("web@3 v2");
  await release(2);
  await pass(30_000);
  assert.equal([versions(), rollout().phase], ["1111", "failed"]);
  assert.match(rollout().reason, /^web@3.service failed on/);
  assert.equal(log.slice(3), ["web@3 v1", "web@2 v1", "web@1 v1"]);
});

test("an instance that fails after its own step also stops the rollout", async () => {
  const { release, pass, versions, machines, home, log } = await scene();
  await release(2);
  await pass(8_000);
  assert.is(versions(), "2221");

  machines[home(instances[0])].become(instances[0], "failed");
  await pass(30_000);
  assert.is(versions(), "1111");
  assert.not(log.includes("web@3 v2"));
});

test("an instance that was down cannot stop a rollout, unless all were down", async () => {
  for (const [down, expected] of [
    [[3], "2222"],
    [[1, 2, 3], "1111"],
  ]) {
    const { release, pass, versions, machines, home, broken } = await scene();
    for (const number of down) {
      machines[home(instances[number - 1])].become(instances[number - 1], "failed");
      broken.add(`web@${number} v2`);
    }

    await release(2);
    await pass(40_000);
    assert.is(versions(), expected);
  }
});

test("the last instance that serves does not get a release with which the others fail", async () => {
  const { release, pass, versions, machines, home, broken, log, rollout } = await scene();
  for (const number of [2, 3]) {
    machines[home(instances[number - 1])].become(instances[number - 1], "failed");
    broken.add(`web@${number} v2`);
  }

  await release(2);
  await pass(40_000);
  assert.is(versions(), "1111");
  assert.not.match(log.join(), "web@1");
  assert.match(rollout().reason, /^web@2.service failed .*; web@1.service was left alone/);
});

test("a failed migration holds back only the definitions that came with it or later", async () => {
  const after = "After=migrate.service\n";
  const { requests, pass, start, log, machines, home, cutOff } = await scene(after);

  const migration = (version) => ({
    "migrate.service": `[Service]\nType=oneshot\nExecStart=/bin/migrate ${version}\n`,
  });

  await start(migration(1));
  machines[home("migrate.service")].become("migrate.service", "inactive");
  await pass(5_000);

  const host = machines[home("migrate.service")];
  const { start: startUnit } = host.link;
  host.link.start = async (unit) => {
    if (unit !== "migrate.service") return startUnit(unit);
    host.become(unit, "failed");
    return "failed";
  };

  for (const version of [2, 3]) {
    await start(migration(version));
    await pass(5_000);
  }

  log.length = 0;
  await start({ "web@4.service": web(2, after) });

  const [restarted, lost] = instances.filter((name) => home(name) !== home("migrate.service"));
  await requests.restart([restarted], "restart");
  await pass(2_000);
  cutOff(home(lost));
  await pass(30_000);

  assert.equal(
    log,
    [restarted, lost].map((name) => name.replace(".service", " v1")),
  );
});

test("units that are destroyed during a rollout do not count as updated", async () => {
  for (const [destroyed, phase] of [
    [[instances[2]], "completed"],
    [[...instances, TEMPLATE], "failed"],
  ]) {
    const { release, requests, pass, rollout } = await scene();
    await release(2);
    await pass(3_000);
    await requests.destroy(destroyed, "destroy");
    await pass(30_000);
    assert.is(rollout().phase, phase);

    if (phase === "failed") assert.is(rollout().reason, "its units were destroyed");
    else assert.ok(rollout().steps.at(-1).isSkipped);
  }
});

test("a unit that changes together with one in its After= waits for the new process", async () => {
  const { requests, start, pass, log, machines, home, clock } = await scene();

  const task = (version) =>
    `[Service]\nExecStart=/bin/task v${version}\n[X-Fleet]\nMachineOf=${instances[0]}\n[X-Flotilla]\nAfter=${instances[0]}\n`;

  await start({ "task.service": task(1) });
  const { link } = machines[home(instances[0])];
  const { restart } = link;

  link.restart = async (unit) => {
    if (unit === instances[0]) await new Promise((resolve) => clock.after(500, resolve));
    return restart(unit);
  };

  log.length = 0;

  const units = [
    { name: instances[0], text: web(2) },
    { name: "task.service", text: task(2) },
  ];
  await requestRollout(requests, { units }, "both");
  await pass(20_000);
  assert.equal(log, ["web@1 v2", "task v2"]);
});

test("no instance changes if the migration fails", async () => {
  const { release, pass, start, versions, rollout, log, machines } = await scene("After=migrate.service\n");
  for (const { results } of Object.values(machines)) results.set("start migrate.service", "failed");
  await start({ "migrate.service": "[Service]\nType=oneshot\nExecStart=/bin/migrate\n" });
  await release(2);
  await pass(30_000);
  assert.equal([versions(), rollout().phase, log], ["1111", "failed", []]);
  assert.match(rollout().reason, /migrate.service.*no unit was changed/);
});

test("a rollout is cancelled, and refuses a rival meanwhile", async () => {
  const { release, pass, versions, rollout, leader } = await scene();
  await release(2);
  await pass(8_000);
  assert.is(await release(3).catch(({ code }) => code), "rollout-under-way");

  await leader.rollouts.cancel(TEMPLATE, "cancel");
  await pass(20_000);
  assert.equal([versions(), rollout().phase, rollout().reason], ["1111", "failed", "cancelled"]);
});

test("an instance that another command has replaced is left alone", async () => {
  const { release, pass, start, versions } = await scene();
  await release(2);
  await start({ [instances[2]]: web(7) });
  await pass(20_000);
  assert.is(versions(), "2227");
});

test("each instance leaves the proxy before it restarts, and returns before the next leaves", async () => {
  const { requests, start, pass, log } = await scene();
  await start({ "proxy.service": proxy });
  await requestRollout(requests, { restart: instances }, "restart");
  await pass(20_000);

  const expected = [
    "proxy 23",
    "web@1 v1",
    "proxy 123",
    "proxy 13",
    "web@2 v1",
    "proxy 123",
    "proxy 12",
    "web@3 v1",
  ];
  assert.equal(log, ["proxy 123", ...expected, "proxy 123"]);
});

test("an instance that is restarted alone also leaves the proxy first, unless it is the last", async () => {
  const { requests, start, pass, log } = await scene();
  await start({ "proxy.service": proxy });
  await requests.restart([instances[0]], "one");
  await pass(1_000);
  assert.equal(log, ["proxy 123", "proxy 23"]);

  await pass(1_000);
  assert.equal(log.slice(2), ["web@1 v1", "proxy 123"]);

  await requests.destroy(instances.slice(1), "others");
  await pass(2_000);
  log.length = 0;
  await requests.restart([instances[0]], "last");
  await pass(100);
  assert.equal(log, ["web@1 v1"]);
});

for (const [kind, order] of Object.entries({
  stopped: (requests) => requests.desire([instances[0]], "loaded", "stop"),
  destroyed: (requests) => requests.destroy([instances[0]], "destroy"),
  moved: (requests) => requests.move(instances[0], undefined, "move"),
})) {
  test(`an instance that is ${kind} leaves the proxy first`, async () => {
    const { requests, start, pass, log, machines, home } = await scene();
    await start({ "proxy.service": proxy });

    const { active } = machines[home(instances[0])];
    const ordered = order(requests);
    await pass(1_000);
    assert.equal([log.at(-1), active.get(instances[0])], ["proxy 23", "active"]);

    await pass(1_000);
    assert.is.not(active.get(instances[0]), "active");

    await pass(10_000);
    await ordered;
  });
}

test("an instance whose restart waits for another unit stays in the proxy", async () => {
  const { requests, start, pass, log, machines, home } = await scene("After=db.service\n");
  await start({ "db.service": "[Service]\nExecStart=/bin/db\n", "proxy.service": proxy });
  await pass(2_000);

  const db = machines[home("db.service")];
  db.become("db.service", "failed");
  await requests.restart([instances[0]], "restart");
  await pass(5_000);
  assert.is(log.at(-1), "proxy 123");

  db.become("db.service", "active");
  await pass(5_000);
  assert.equal(log.slice(-3), ["proxy 23", "web@1 v1", "proxy 123"]);
});

test("while no instance is healthy, a proxy gets those that run", async () => {
  const { start, pass, log, machines, home } = await scene("HealthCheck=tcp:80\nOnUnhealthy=none\n");
  await start({ "proxy.service": proxy });
  for (const { sick } of Object.values(machines)) sick.set("80", { kind: "bad", reason: "no database" });
  machines[home(instances[0])].become(instances[0], "failed");
  await pass(20_000);
  assert.is(log.at(-1), "proxy 23");
});

test("a global unit changes one machine at a time, and machines that a failed rollout did not reach keep running", async () => {
  const { requests, start, pass, log, broken, rollout, replica } = await scene();
  await start({ "agent.service": agent(1) });

  const release = async (version) => {
    log.length = 0;
    await requestRollout(
      requests,
      { units: [{ name: "agent.service", text: agent(version) }] },
      `agent-${version}`,
    );
  };

  await release(2);
  await pass(5_000);
  assert.equal(log, ["m1 v2"]);

  await pass(20_000);
  assert.equal(log, ["m1 v2", "m2 v2", "m3 v2"]);

  broken.add("m2 v3");
  await release(3);
  await pass(30_000);
  assert.equal(log, ["m1 v3", "m2 v3", "m2 v2", "m1 v2"]);
  assert.equal([rollout("agent.service").phase, replica.state.heldBack.size], ["failed", 0]);
});

test("a machine that is lost during a rollout does not stop it", async () => {
  const { release, pass, versions, rollout, cutOff, home } = await scene();
  await release(2);
  await pass(7_000);
  cutOff(home(instances[1]));
  await pass(90_000);
  assert.equal([versions(), rollout().phase], ["2222", "completed"]);
});

test("after a migration, a failed rollout is reverted only on request", async () => {
  for (const [more, expected] of [
    ["AutoRollback=yes\n", /^1111/],
    ["", /^2211/],
  ] as const) {
    const { release, pass, start, versions, broken, machines, home } = await scene(
      `After=migrate.service\n${more}`,
    );
    await pass(5_000);
    await start({ "migrate.service": "[Service]\nType=oneshot\nExecStart=/bin/migrate\n" });
    machines[home("migrate.service")].become("migrate.service", "inactive");
    await pass(5_000);

    broken.add("web@1 v2");
    await release(2);
    await pass(30_000);
    assert.match(versions(), expected);
  }
});

test.run();
