import { test } from "uvu";
import * as assert from "uvu/assert";
import { groupsAnswer, placementsAnswer } from "../../../src/api/routes/placement.ts";
import { served } from "../served.ts";

test("what belongs together is a group, where it is, and why not; a placement says what it holds", async () => {
  const cluster = await served(["m1"]);
  await cluster.start({
    "mnt-disk.mount": "[Mount]\nWhat=/dev/disk/by-label/disk\nWhere=/mnt/disk\n",
    "db.service": "[Unit]\nRequiresMountsFor=/mnt/disk\n[Service]\nExecStart=/bin/db\n",
    "away.service": "[Service]\nExecStart=/bin/away\n[X-Fleet]\nMachineMetadata=zone=b\n",
  });

  const { groups } = groupsAnswer.parse((await cluster.ask("GET", "/v1/groups")).json);
  const [away, disk, ...others] = groups;
  assert.equal(others, []);
  assert.is(away?.machine, null);
  assert.equal(
    away?.reasons.map(({ machine, constraint }) => [machine, constraint]),
    [["m1", "MachineMetadata="]],
  );
  assert.equal(disk?.units, ["db.service", "mnt-disk.mount"]);
  assert.equal([disk?.machine?.id, disk?.exclusive, disk?.reasons], ["m1", true, []]);

  const { placements } = placementsAnswer.parse((await cluster.ask("GET", "/v1/placements")).json);
  assert.equal(
    placements.map(({ unit, machine, resources }) => [unit, machine.id, resources]),
    [
      ["db.service", "m1", []],
      ["mnt-disk.mount", "m1", ["device /dev/disk/by-label/disk"]],
    ],
  );

  await cluster.end();
});

test.run();
