import { test } from "uvu";
import * as assert from "uvu/assert";
import { viewVolumes } from "../../../src/features/volumes/routes/hooks.ts";
import { leading } from "../../core/leader/leading.ts";

const mount = "mnt-db.mount";

const text =
  "[Mount]\nWhat=/run/flotilla-volumes/db\nWhere=/mnt/db\nType=ext4\n[X-Flotilla]\nDriver=loop\nVolume=db\n";

test("a volume that was busy when it was to be detached is not called so once its unit has left the machine", async () => {
  const { leader, start, requests, pass } = await leading("m1");
  await start({ [mount]: text });

  const problemNow = () => viewVolumes(leader)[0]?.problem?.code;
  const step = { kind: "volume-step", volume: "db", unit: "flotilla-attach@db.service" } as const;
  const problem = { code: "volume-busy", message: "volume db is still mounted on this machine", owner: null };
  await leader.propose({ ...step, machine: "m1", what: "not attached", problem });
  assert.is(problemNow(), "volume-busy");

  await requests.desire([mount], "inactive", "unload");
  await pass(10_000);
  assert.is(problemNow(), undefined);
  leader.end();
});

test("a shared volume is not detached merely because its machines are reconnecting", async () => {
  const { leader, start, cutOff, pass } = await leading("m1");
  await start({ [mount]: "[Mount]\nWhat=nas:/db\nWhere=/mnt/db\nType=nfs\n[X-Flotilla]\nAccess=shared\n" });
  assert.is(viewVolumes(leader)[0].state, "mounted");

  cutOff("m1");
  await pass(10);
  assert.is(viewVolumes(leader)[0].state, "unknown");
  leader.end();
});

test.run();
