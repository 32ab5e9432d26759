import { test } from "uvu";
import * as assert from "uvu/assert";
import type { Command } from "../../../src/core/cluster/command.ts";
import type { Inventory } from "../../../src/core/machine/link.ts";
import { movingTo } from "../../../src/core/schedule/wanted.ts";
import { FlotillaError } from "../../../src/util/error.ts";
import { type Leading, leading } from "./leading.ts";
import { fakeMachine } from "./link.ts";

/** A cluster that does not take the first command that is `meant`: leadership is being handed over, which comes to nothing. */
async function refusing(meant: (command: Command) => boolean) {
  const cluster = await leading("m1", "m2");
  const { propose } = cluster.consensus;
  let isRefused = false;

  cluster.consensus.propose = async (data) => {
    if (isRefused || !meant(JSON.parse(data).command)) return propose(data);
    isRefused = true;
    throw new FlotillaError("proposal-refused", "leadership is being transferred");
  };

  return cluster;
}

test("what runs once is not run again because nobody could agree that it is done", async () => {
  const { start, pass, replica, machines } = await refusing(({ kind }) => kind === "done");
  await start({ "once.service": "[Service]\nType=oneshot\nExecStart=/bin/once\n" });
  await pass(10_000);
  assert.is(replica.state.rests.get("once.service")?.kind, "done");

  const done = Object.values(machines).flatMap((machine) => machine.done);
  assert.is(done.filter((step) => step === "start once.service").length, 1);
});

test("a machine that is being removed goes all the same", async () => {
  const { requests, pass, replica } = await refusing(({ kind }) => kind === "forget-machine");
  await requests.removeMachine("m2", "k");
  await pass(10_000);
  assert.equal([...replica.state.machines.keys()], ["m1"]);
});

test("what did not become active where it was moved comes back, and is not on its way for ever", async () => {
  const { start, requests, pass, home, machines, leader } = await refusing(
    (command) => command.kind === "move" && command.reason !== "requested by an operator",
  );
  await start({ "web.service": "[Service]\nExecStart=/bin/web\n" });

  const from = home("web.service");
  const to = from === "m1" ? "m2" : "m1";
  const { link, become } = machines[to]!;

  link.start = async (unit) => {
    become(unit, "failed");
    return "failed";
  };

  void requests.move("web.service", to, "k");
  await pass(10_000);
  assert.is(home("web.service"), from);
  assert.is(movingTo(leader.view, "web.service"), undefined);
});

/** A machine that is connected anew, and may tell of a shutdown. */
async function reconnected({ machines, pass }: Leading, inventory: Partial<Inventory> = {}) {
  const { link: former } = machines["m1"]!;
  const { link } = (machines["m1"] = fakeMachine("m1"));
  Object.assign(link.inventory, inventory);

  let tell = (_isComing: boolean) => {};
  link.onShutdown = (listener) => {
    tell = listener;
  };

  former.close();
  await pass(500);
  return { link, tell: (isComing: boolean) => tell(isComing) };
}

test("a machine that shuts down is left, whenever it says so, and stays when that is called off", async () => {
  let kind = "";

  /** What becomes of it when the first such command is not taken. */
  const after = async (refused: string, ...told: readonly boolean[]) => {
    kind = "";
    const cluster = await refusing((command) => command.kind === kind);
    const { tell } = await reconnected(cluster);
    kind = refused;
    for (const isComing of told) tell(isComing);
    await cluster.pass(1_000);

    return cluster.replica.state.machines.get("m1")?.status;
  };

  assert.is(await after("drain", true), "draining");
  assert.is(await after("machine-up", true, false), "up");
  assert.is(await after("drain", true, false), "up");
});

test("what a machine has is known, whenever it was told", async () => {
  const cluster = await refusing(({ kind }) => kind === "capacity");
  const capacity = { memoryBytes: 2 ** 30, cpus: 2 };
  await reconnected(cluster, { capacity });
  await cluster.pass(1_000);
  assert.equal(cluster.replica.state.machines.get("m1")?.capacity, capacity);
});

test.run();
