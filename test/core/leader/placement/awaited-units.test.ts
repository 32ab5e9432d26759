import { test } from "uvu";
import * as assert from "uvu/assert";
import { leading } from "../leading.ts";

const [app, db] = ["shop-app.service", "shop-db.service"];
const service = (more = "") => `[Service]\nExecStart=/bin/x\n${more}`;
const after = `[X-Flotilla]\nAfter=${db}\n`;
const plain = { [db]: service("[X-Fleet]\nMachineID=m3\n"), [app]: service(after) };

const member = (name, more = "") =>
  `[Unit]\nX-ComposeProject=shop\nX-ComposeService=${name}\nRequires=shop.service\n${service(more)}`;

const project = (ofDb = "") => ({
  "shop.service": `[Unit]\nX-ComposeProject=shop\n${service()}`,
  [db]: member("db", ofDb),
  [app]: member("app", after),
});

async function open() {
  const cluster = await leading("m1", "m2", "m3");
  const { requests, machines, home, pass } = cluster;
  let key = 0;

  const settled = async (request, ms = 10_000) => {
    const [result] = await Promise.all([request.catch((error) => error), pass(ms)]);
    if (result instanceof Error) throw result;
  };

  const other = () => (home(app) === "m1" ? "m2" : "m1");
  return {
    ...cluster,
    runs: () =>
      machines[home(app)]?.active.get(app) === "active" &&
      !cluster.leader.controllers.get(home(app)).waitsFor(app),
    desire: (names, desired) => settled(requests.desire(names, desired, `${++key}`)),
    restart: () => settled(requests.restart([app], `${++key}`)),
    move: () => settled(requests.move(app, other(), `${++key}`)),
    drain: () => settled(requests.setDrained(home(app), true, `${++key}`)),
    cutPower: async () => {
      cluster.cutOff(home(app));
      await pass(120_000);
    },
  };
}

for (const [kind, units] of Object.entries({ "a unit": plain, "a container": project() })) {
  for (const desired of ["loaded", "inactive"]) {
    test(`${kind} runs after a restart, a move, a drain and a failover, although its dependency is ${desired}`, async () => {
      for (const actions of [["restart", "move"], ["drain"], ["cutPower", "restart"]]) {
        const cluster = await open();
        await cluster.start(units);
        await cluster.desire([db], desired);
        assert.is(cluster.leader.startOrder.whyStranded(app), undefined);

        for (const action of actions) {
          const before = cluster.home(app);
          await cluster[action]();
          assert.equal([cluster.runs(), cluster.home(app) === before], [true, action === "restart"], action);
        }
      }
    });
  }

  test(`${kind} that is started first still waits for its dependency`, async () => {
    const { start, desire, runs } = await open();
    await start(units);
    await desire(Object.keys(units), "loaded");
    await desire([app], "launched");
    assert.not.ok(runs());

    await desire([db], "launched");
    assert.ok(runs());
  });
}

test("a failover does not start a unit whose dependency has never been started", async () => {
  const { start, requests, cutPower, runs } = await open();
  await start({ [app]: plain[app] });
  await requests.submit([{ name: db, text: plain[db] }], { desired: "loaded", replace: false }, "load");
  await cutPower();
  assert.not.ok(runs());
});

test("a container keeps waiting for a job that is stopped before it has completed", async () => {
  const { start, desire, machines, home, runs } = await open();
  await start(project("Type=oneshot\nRemainAfterExit=yes\n"));
  await desire([app], "loaded");
  machines[home(db)].become(db, "activating/start");
  await desire([app], "launched");
  await desire([db], "loaded");
  assert.not.ok(runs());
});

const job = "Type=oneshot\nRemainAfterExit=yes\n";

for (const [kind, units] of Object.entries({
  "a unit": { ...plain, [db]: service(`${job}[X-Fleet]\nMachineID=m3\n`) },
  "a container": project(job),
})) {
  test(`a failed migration holds ${kind} back through a stop, a move, a drain, a restart and a failover`, async () => {
    for (const action of ["move", "drain", "restart", "cutPower"]) {
      const cluster = await open();
      const { machines, replica } = cluster;
      const all = Object.values(machines);

      for (const machine of all) {
        const { start } = machine.link;
        machine.results.set(`start ${db}`, "failed");
        machine.link.start = (unit) => {
          if (unit === db) machine.become(db, "failed");
          return start(unit);
        };
      }

      await cluster.start(units);
      await cluster.desire([db], "loaded");
      await cluster[action]();
      assert.not.ok(
        all.some(({ done }) => done.includes(`start ${app}`)),
        action,
      );

      for (const { results } of all) results.clear();
      await cluster.desire([db], "launched");
      assert.equal([cluster.runs(), replica.state.units.get(app).waitsFor], [true, undefined], action);
    }
  });

  test(`${kind} fails over after its completed migration was stopped`, async () => {
    const { start, desire, cutPower, runs } = await open();
    await start(units);
    await desire([db], "loaded");
    await cutPower();
    assert.ok(runs());
  });
}

test("a unit that has never run keeps waiting for a stopped server when it moves", async () => {
  const { start, desire, move, runs } = await open();
  await start(plain);
  await desire([app, db], "loaded");
  await desire([app], "launched");
  await move();
  assert.not.ok(runs());
});

test("a container restarts while a server that it depends on has failed, but not while a job has", async () => {
  for (const [ofDb, isRestarted] of [
    ["", true],
    ["Type=oneshot\nRemainAfterExit=yes\n", false],
  ]) {
    const { start, restart, machines, home, runs } = await open();
    await start(project(ofDb));
    machines[home(db)].become(db, "failed");
    await restart();
    assert.is(runs(), isRestarted);
  }
});

test("a container is released while a server that it depends on is down, unless that dependency is new", async () => {
  for (const [before, isKept] of [
    [project(), true],
    [{ ...project(), [app]: member("app") }, false],
  ]) {
    const { start, requests, replica, machines, home, pass, runs } = await open();
    await start(before);
    machines[home(db)].become(db, "failed");

    const changed = { name: app, text: member("app", `Nice=1\n${after}`) };
    await Promise.all([
      requests.submit([changed], { desired: "launched", replace: true }, "new"),
      pass(3_000),
    ]);

    assert.equal([runs(), replica.state.units.get(app).text === changed.text], [true, isKept]);
  }
});

test("a move is refused if the unit would wait for one that has failed or is destroyed", async () => {
  const { start, move, machines, requests, pass, runs } = await open();
  await start(plain);

  machines["m3"].become(db, "failed");
  assert.match(
    await move().catch(String),
    `nothing was stopped: ${app} would wait for ${db}, which is failed`,
  );

  await requests.destroy([db], "destroy");
  await pass(1_000);
  assert.match(await move().catch(String), "which does not exist");
  assert.ok(runs());
});

test.run();
