import { test } from "uvu";
import * as assert from "uvu/assert";
import { snapshotsIn } from "../../../../src/features/datasets/scripts/backup-commands.ts";

test("restic's list, the oldest first; only newer ones tell a size", () => {
  const rows = [
    {
      short_id: "22222222",
      time: "2026-01-02T00:00:00.123456789Z",
      hostname: "m2",
      summary: { total_bytes_processed: 7 },
    },
    { short_id: "11111111", time: "2026-01-01T00:00:00+01:00", hostname: "m1", tags: null },
  ];
  assert.equal(snapshotsIn(JSON.stringify(rows)), [
    { id: "11111111", time: "2025-12-31T23:00:00.000Z", host: "m1", bytes: null },
    { id: "22222222", time: "2026-01-02T00:00:00.123Z", host: "m2", bytes: 7 },
  ]);
  assert.equal(snapshotsIn("null"), []);
  assert.equal(snapshotsIn("[]"), []);
  assert.throws(() => snapshotsIn("Fatal"), /cannot parse restic's snapshot list/);
});

test("a snapshot of a later placement is the newer one, whatever the clocks of the machines say", () => {
  const row = (id: string, time: string, stay: number) => ({
    ...{ short_id: id, time, tags: ["app-redis", `stay-${stay}`] },
  });

  const ahead = row("aaaaaaaa", "2026-01-02T00:00:00Z", 5);
  const rows = [ahead, row("bbbbbbbb", "2026-01-01T00:00:00Z", 14)];
  assert.equal(
    snapshotsIn(JSON.stringify(rows)).map(({ id }) => id),
    ["aaaaaaaa", "bbbbbbbb"],
  );
});

test.run();
