import { test } from "uvu";
import * as assert from "uvu/assert";
import { restoreState } from "../../../../src/core/cluster/restore.ts";
import { decideTakeover } from "../../../../src/core/leader/decisions/machine-loss.ts";
import {
  createMachineController,
  type MachineController,
} from "../../../../src/core/leader/machines/controller.ts";
import type { MachineLink } from "../../../../src/core/machine/link.ts";
import { FlotillaError } from "../../../../src/util/error.ts";
import { testCluster } from "../../cluster/state.ts";
import { fakeMachine } from "../link.ts";
import { testContext } from "../test-context.ts";

test("a suspicion that comes while the machine is being made ready does not stay", async () => {
  const cluster = testCluster("m1");
  const links: MachineLink[] = [];
  const context = testContext(cluster, {
    connect: async () => {
      const { link } = fakeMachine("m1");
      const { start } = link;
      if (links.length === 0) {
        link.start = async (unit) => {
          await context.propose({
            kind: "suspect",
            machine: "m1",
            reason: "the leader has not been able to connect",
          });

          return start(unit);
        };
      }

      links.push(link);
      return link;
    },
  });

  const controller = createMachineController("m1", context, { onRenewable: () => {}, onAway: () => {} });
  await context.clock.advance(2000);
  assert.is(links.length, 2);
  assert.is(cluster.state.machines.get("m1")?.status, "up");
  assert.is(controller.phase, "ready");
  controller.end();
});

test("a machine of a restored state is not registered at before somebody adopts it", async () => {
  const cluster = testCluster("m1");
  Object.assign(cluster.state, restoreState(cluster.state, "new", { savedAt: 0, at: 0 }));

  const connected: (string | null)[] = [];
  const context = testContext(cluster, {
    connect: async ({ adoptedFrom }) => {
      connected.push(adoptedFrom);
      return fakeMachine("m1").link;
    },
  });

  const controller = createMachineController("m1", context, { onRenewable: () => {}, onAway: () => {} });
  await context.clock.advance(20_000);
  assert.equal(connected, []);
  assert.match(controller.problem ?? "", "waiting to be adopted from cluster test");

  await context.propose({ kind: "adopt-machine", machine: "m1", from: "test" });
  await context.clock.advance(30_000);
  assert.equal(connected, ["test"]);
  assert.is(controller.phase, "ready");
  controller.end();
});

test("a lease is renewed before the rest of the connection stands, and the machine is not suspect meanwhile", async () => {
  const cluster = testCluster("m1");
  const { link } = fakeMachine("m1");
  Object.assign(link.inventory, { isLeaseActive: true });

  const renewed: number[] = [];
  let finish = () => {};
  const context = testContext(cluster, {
    connect: async (_machine, _signal, onRegistered) => {
      await onRegistered(link.registration);
      await new Promise<void>((resolve) => {
        finish = resolve;
      });
      return link;
    },
  });

  const onRenewable = () => void renewed.push(context.clock.now());
  const controller = createMachineController("m1", context, { onRenewable, onAway: () => {} });
  context.controllers.set("m1", controller);

  const judge = () => decideTakeover(context.situation(), "m1").task;
  await context.clock.advance(5_000);
  assert.equal(renewed, [0]);
  assert.is(controller.phase, "connecting");
  assert.is(judge(), undefined);

  await context.clock.advance(9_000);
  assert.equal(judge(), { do: "suspect", reason: "not ready after 8 s" });

  finish();
  await context.clock.advance(10_000);
  assert.is(controller.phase, "ready");
  controller.end();
});

test("the setup of a machine with hundreds of units may take longer, but not forever", async () => {
  const { link } = fakeMachine("m1");
  link.readFiles = () => link.closed.then((reason) => Promise.reject(reason));

  const context = testContext(testCluster("m1"), {
    connect: (_machine, _signal, onRegistered) => onRegistered(link.registration).then(() => link),
  });
  context.view.placedOn = () => new Set(Array.from({ length: 300 }, (_, n) => `app@${n}.service`));

  const controller = createMachineController("m1", context, { onRenewable: () => {}, onAway: () => {} });
  context.controllers.set("m1", controller);

  const stateAt = async (ms: number) => {
    await context.clock.advance(ms);
    return [controller.phase, decideTakeover(context.situation(), "m1").task?.do];
  };

  assert.equal(await stateAt(29_000), ["connecting", undefined]);
  assert.equal(await stateAt(31_000), ["connecting", "suspect"]);
  assert.equal(await stateAt(61_000), ["away", "suspect"]);
  controller.end();
});

test("a machine whose PID 1 executes itself anew is not away, unless it does not obey again in time", async () => {
  const cluster = testCluster("m1");
  const reexecuted = new FlotillaError("dbus-closed", "systemd's D-Bus was closed");
  let { link } = fakeMachine("m1");
  const ends: FlotillaError[] = [];

  const context = testContext(cluster, {
    connect: async (_machine, _signal, onRegistered) => {
      const end = ends.shift();
      if (end) throw end;

      link = fakeMachine("m1").link;
      await onRegistered(link.registration);
      return link;
    },
  });

  const away: string[] = [];
  const onAway = () => void away.push(controller.problem ?? "");
  const controller: MachineController = createMachineController("m1", context, {
    onRenewable: () => {},
    onAway,
  });

  await context.clock.advance(1_000);
  ends.push(new FlotillaError("machine-unreachable", "sshd is restarted"), reexecuted);
  link.close(reexecuted);
  await context.clock.advance(5_000);
  assert.is(controller.phase, "ready");
  assert.equal(away, []);

  ends.push(...Array.from({ length: 20 }, () => reexecuted));
  link.close(reexecuted);
  await context.clock.advance(6_900);
  assert.equal(away, []);

  await context.clock.advance(7_100);
  assert.is(away[0], "systemd's D-Bus was closed");
  controller.end();
});

test("a machine whose setups all end in silence stays suspect, and is probed only after a new silence", async () => {
  const cluster = testCluster("m1");
  const probed = [];
  const statuses = [];

  const context = testContext(cluster, {
    connect: async (_machine, _signal, onRegistered, isSilent) => {
      if (probed.push(isSilent) <= 4) {
        const { link } = fakeMachine("m1");
        Object.assign(link.inventory, { isLeaseActive: true });
        await onRegistered(link.registration);
        statuses.push(cluster.state.machines.get("m1").status);
      }

      throw new FlotillaError("machine-silent", "no response");
    },
  });

  const onAway = () => void context.propose({ kind: "suspect", machine: "m1", reason: "silence" });
  const controller = createMachineController("m1", context, { onRenewable: () => {}, onAway });
  await context.clock.advance(10_000);
  assert.equal(statuses, ["up", "up", "suspect", "suspect"]);
  assert.equal(probed.slice(4, 6), [true, false]);
  controller.end();
});

test.run();
