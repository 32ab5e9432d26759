import { test } from "uvu";
import * as assert from "uvu/assert";
import { worded } from "../../../src/core/cluster/events.ts";
import type { FenceDevice } from "../../../src/core/lease/fence-device.ts";
import { machine, testCluster } from "./state.ts";

const device: FenceDevice = {
  run: { kind: "agent", name: "fence_virsh" },
  settings: { plug: "m1" },
  secrets: { password: "hunter2" },
  delayMs: 0,
};

const bootId = "boot-of-m1";
const proof = { kind: "fence-device", machine: "m1", bootId, device: "fence_virsh plug=m1" } as const;
const intent = { kind: "fence", machine: "m1", bootId, device: "fence_virsh plug=m1" } as const;

/** m1 is suspect and holds x.service in generation `generation`. */
function situation(exclusive = true) {
  const cluster = testCluster("m1", "m2");
  cluster.submit({ "x.service": "[Service]\nExecStart=/bin/x\n" }, "launched");

  const units = [{ unit: "x.service", exclusive, resources: [] }];
  cluster.do({ kind: "place", machine: "m1", bootId, units, reason: "test" });
  cluster.do({ kind: "suspect", machine: "m1", reason: "silence" });

  const { generation } = cluster.state.placements.get("x.service")!;
  const held = { machine: "m1", bootId, units: [{ unit: "x.service", generation }] };
  const events = () => cluster.state.events.map(worded).map(({ message }) => message);
  return { cluster, held, events };
}

test("no takeover by a device whose use nobody agreed on, nor by one that was meant for an earlier suspicion", () => {
  const { cluster, held } = situation();
  assert.is(cluster.do({ kind: "lose", held, proof }).ok, false);
  assert.is(cluster.do(intent).ok, true);

  cluster.machineUp("m1");
  assert.is(cluster.do({ kind: "lose", held, proof }).ok, false, "it is up");

  cluster.do({ kind: "suspect", machine: "m1", reason: "silence" });
  assert.is(cluster.do({ kind: "lose", held, proof }).ok, false, "the intent is gone");

  cluster.do(intent);
  assert.is(cluster.do({ kind: "lose", held, proof }).ok, true);
  assert.is(cluster.state.placements.size, 0);
});

test("nobody means to switch off a machine that is up, or is in another boot", () => {
  const { cluster } = situation();
  assert.is(cluster.do({ ...intent, bootId: "another" }).ok, false);

  cluster.machineUp("m1");
  assert.is(cluster.do(intent).ok, false);
});

test("what was not exclusive is left nowhere by a machine that is off, and may be by the end of a lease", () => {
  const { cluster, held } = situation(false);
  cluster.do(intent);
  cluster.do({ kind: "lose", held, proof });
  assert.is(cluster.state.loose.size, 0);
});

test("a person's word frees everything, named in the event; a machine that is up is not dead", () => {
  const { cluster, held, events } = situation(false);
  const order = {
    kind: "confirm-dead",
    machine: "m1",
    held: [held],
    operator: "ann@desk",
    earlyMs: 2500,
  } as const;
  assert.is(cluster.do({ ...order, held: [] }).ok, false, "not without all that it holds");
  assert.is(cluster.state.placements.size, 1);
  assert.is(cluster.do(order).ok, true);
  assert.is(cluster.state.placements.size, 0);
  assert.is(cluster.state.loose.size, 0);
  assert.is(cluster.state.machines.get("m1")?.status, "lost");
  assert.ok(events().includes("ann@desk confirmed that machine m1 is off"));
  assert.match(
    events().at(-1)!,
    "ann@desk confirmed that machine m1 is down, 2.5 s before the failover delay ended",
  );
  assert.is(cluster.do({ ...order, machine: "m2", held: [] }).ok, false, "m2 is up");
});

test("a person's word also ends the wait for a machine that was removed", () => {
  const { cluster, held } = situation(false);
  cluster.do({ kind: "remove-machine", machine: "m1" });

  const bound = { kind: "lease-bound", machine: "m1", bootId, since: "suspicion", waitedMs: 6000 } as const;
  cluster.do({ kind: "lose", held, proof: bound });
  cluster.do({ kind: "forget-machine", machine: "m1" });
  assert.equal([...cluster.state.loose.keys()], ["m1"]);

  const order = { kind: "confirm-dead", machine: "m1", held: [], operator: "ann", earlyMs: 0 } as const;
  assert.is(cluster.do(order).ok, true);
  assert.is(cluster.state.loose.size, 0);
  assert.is(cluster.do(order).ok, false, "nothing is known of it any more");
});

test("secrets are kept in the state, and are in no event", () => {
  const { cluster, events } = situation();
  cluster.do({ kind: "set-fence", machine: "m1", device });
  cluster.do({ kind: "set-fence", machine: "m1", device });
  assert.equal(cluster.state.machines.get("m1")?.fence, device);

  const told = events().filter((message) => message.includes("fence"));
  assert.equal(told, ["machine m1 now uses fencing device fence_virsh plug=m1"]);

  cluster.do({ kind: "set-fence", machine: "m1", device: null });
  assert.is(cluster.state.machines.get("m1")?.fence, null);
});

test("a machine that was forgotten and comes back may be in the boot in which a copy was let loose", () => {
  const cluster = testCluster("m1", "m2");
  cluster.do({ kind: "raise-format", to: 3 });
  cluster.state.machines.delete("m1");
  cluster.state.loose.set("m1", ["x.service"]);
  cluster.do({ kind: "enrol", machine: machine("m1") });
  cluster.machineUp("m1");
  assert.equal(cluster.state.loose.get("m1"), ["x.service"]);

  cluster.machineUp("m1", "another boot");
  assert.is(cluster.state.loose.size, 0);
});

test.run();
