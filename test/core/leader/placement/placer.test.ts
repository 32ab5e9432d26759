import { test } from "uvu";
import * as assert from "uvu/assert";
import type { Command } from "../../../../src/core/cluster/command.ts";
import { createPlacer } from "../../../../src/core/leader/placer.ts";
import type { Propose } from "../../../../src/core/leader/propose.ts";
import { sleep } from "../../../../src/util/clock.ts";
import { testCluster } from "../../cluster/state.ts";
import { testContext } from "../test-context.ts";

const service = "[Service]\nExecStart=/bin/x\n";

function situation(before: (command: Command, propose: Propose) => Promise<void>) {
  const cluster = testCluster("m1", "m2");
  cluster.submit({ "x.service": service }, "launched");

  const context = testContext(cluster);
  const { propose } = context;
  const placer = createPlacer(
    {
      ...context,
      propose: async (command) => {
        await before(command, propose);
        return propose(command);
      },
    },
    () => {},
  );

  const home = () => cluster.state.placements.get("x.service")?.machine;
  return { context, placer, home };
}

test("a unit whose machine became suspect before its decision was applied is placed elsewhere", async () => {
  let isFirst = true;
  const { context, placer, home } = situation(async (_, propose) => {
    if (isFirst) await propose({ kind: "suspect", machine: "m1", reason: "silence" });
    isFirst = false;
  });

  placer.consider(["x.service"], false);
  await context.clock.advance(5000);
  assert.is(home(), "m2");
});

test("a proposal that fails is made again", async () => {
  let failures = 2;
  const { context, placer, home } = situation(async () => {
    if (failures-- > 0) throw new Error("too many commands are pending");
  });
  placer.consider(["x.service"], false);
  await context.clock.advance(5000);
  assert.is(home(), "m1");
});

test("what is left of a group is placed when another of it was destroyed before the decision was applied", async () => {
  const cluster = testCluster("m1");
  cluster.submit({ "tick.service": service }, "inactive");
  cluster.submit({ "tick.timer": "[Timer]\nOnCalendar=daily\n" }, "launched");

  const context = testContext(cluster);
  const tried: Command[] = [];
  const placer = createPlacer(
    {
      ...context,
      propose: async (command) => {
        if (tried.length === 0) {
          await context.propose({ kind: "destroy", names: ["tick.service"], wereGlobal: [] });
        }

        tried.push(command);
        return context.propose(command);
      },
    },
    () => {},
  );

  placer.consider(["tick.service"], false);
  await context.clock.advance(5000);
  assert.is(cluster.state.placements.get("tick.timer")?.machine, "m1");
  assert.is(tried.length, 2, "nothing else is tried");
});

test("a leader that has ended says nothing of each unit that it did not place any more, and tries no more", async () => {
  const said: string[] = [];
  const cluster = testCluster("m1");
  cluster.submit({ "x.service": service }, "launched");

  let proposals = 0;
  const context = testContext(cluster, { log: (_, line) => void said.push(line) });
  const placer = createPlacer(
    {
      ...context,
      propose: async () => {
        proposals++;
        throw new Error("leadership changed");
      },
    },
    () => {},
  );

  placer.consider(["x.service"], false);
  placer.end();
  await context.clock.advance(5000);
  assert.equal([said, proposals], [[], 1]);
});

test("what is being agreed on counts, also when its unit changes meanwhile", async () => {
  const cluster = testCluster("m1");
  const one = `${service}[X-Flotilla]\nMaxPerMachine=1\n`;
  cluster.submit({ "w@1.service": one }, "launched");

  const context = testContext(cluster);
  let agree = () => {};
  const agreed = new Promise<void>((resolve) => {
    agree = resolve;
  });

  const placer = createPlacer(
    {
      ...context,
      propose: async (command) => {
        await agreed;
        return context.propose(command);
      },
    },
    () => {},
  );

  placer.consider(["w@1.service"], false);
  cluster.do({ kind: "set-desired", names: ["w@1.service"], desired: "loaded", again: [] });
  cluster.submit({ "w@2.service": one }, "launched");
  context.view.update(["w@1.service", "w@2.service"]);
  placer.consider(["w@2.service"], false);
  agree();
  await context.clock.advance(5000);
  assert.equal([...cluster.state.placements.keys()], ["w@1.service"]);
  assert.match(placer.refusals("w@2.service")[0]?.constraint ?? "", "MaxPerMachine");
});

test("the other parts hear of a placement only where it changes what a unit waits for", async () => {
  const cluster = testCluster("m1");
  const one = `${service}[X-Flotilla]\nMaxPerMachine=1\n`;
  cluster.submit({ "w@1.service": one, "w@2.service": one }, "launched");

  const context = testContext(cluster);
  const told: string[] = [];
  const placer = createPlacer({ ...context, observed: (units) => void told.push(...units) }, () => {});
  placer.consider(["w@1.service"], false);
  assert.equal(told, []);

  placer.consider(["w@2.service"], false);
  assert.equal(told, ["w@2.service"]);

  await context.clock.advance(5000);
  cluster.do({ kind: "set-desired", names: ["w@2.service"], desired: "inactive", again: [] });
  told.length = 0;
  placer.consider(["w@2.service"], false);
  assert.equal(told, ["w@2.service"]);
});

test("of many units only some are proposed at once, and all are placed, also after failures", async () => {
  const cluster = testCluster("m1", "m2");
  const names = Array.from({ length: 300 }, (_, n) => `w@${n}.service`);
  cluster.submit(Object.fromEntries(names.map((name) => [name, service])), "launched");

  const context = testContext(cluster);
  let [open, most, failures] = [0, 0, 100];

  const propose: Propose = async (command) => {
    most = Math.max(most, ++open);
    await sleep(context.clock, 10);
    open--;
    if (failures-- > 0) throw new Error("leadership is being transferred");

    return context.propose(command);
  };

  createPlacer({ ...context, propose }, () => {}).consider(names, false);
  await context.clock.advance(5000);
  assert.equal([most, cluster.state.placements.size], [32, 300]);
});

test.run();
