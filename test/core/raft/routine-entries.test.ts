import { test } from "uvu";
import * as assert from "uvu/assert";
import { logName, replayLog } from "../../../src/core/raft/log-file.ts";
import { decodeRecords } from "../../../src/core/raft/record.ts";
import { createLoopback, leaderOf, until } from "./loopback.ts";

const stateMachine = {
  apply: () => {},
  isRoutine: (data: string) => data === "routine",
  snapshot: () => "[]",
  restore: () => {},
};

for (const names of [["m1"], ["m1", "m2"]]) {
  test(`with ${names.length} members, only the commit of a routine entry waits for the next record`, async () => {
    const loopback = await createLoopback();
    try {
      const seats = await Promise.all(names.map((name) => loopback.seat(name)));
      await loopback.found(seats);

      let routineSyncs = 0;
      const beforeRoutineSync = async () => void routineSyncs++;
      const members = await Promise.all(
        seats.map((seat) => loopback.open(seat, stateMachine, { beforeRoutineSync })),
      );

      /** Returns by how many entries each member's saved commit index lags. */
      const lagsAfter = async (data: string) => {
        const { index } = await (await leaderOf(members)).propose(data);
        await until("all have applied it", () => members.every((one) => one.status().applied === index));

        return Promise.all(
          names.map(async (name) => {
            const { records } = decodeRecords(await loopback.diskOf(name).read(logName), name);
            const saved = records.flatMap(({ payload }) => JSON.parse(String(payload)).hardState ?? []);
            return index - saved.at(-1).commit;
          }),
        );
      };

      // A single member commits an entry in the same record.
      const all = (lag: number) => (names.length === 1 ? [0] : [lag, lag]);
      assert.equal(await lagsAfter("request"), all(0));
      assert.equal(await lagsAfter("routine"), all(1));
      assert.equal(await lagsAfter("routine"), all(1));
      assert.equal(await lagsAfter("request"), all(0));
      assert.is(routineSyncs, 2 * names.length);

      await lagsAfter("routine");
      await loopback.close();
      assert.is((await replayLog(loopback.diskOf("m1"), stateMachine)).uncommitted, 0);
    } finally {
      await loopback.close();
    }
  });
}

test.run();
