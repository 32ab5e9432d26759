import { sleep } from "../../../../../src/util/clock.ts";
import { powerCut, restart } from "../accidents.ts";
import { keeping } from "../copies.ts";
import { suspendMember } from "../member.ts";
import { isLeading } from "../stage.ts";
import type { Theme } from "../theme.ts";
import { withLossLimit } from "../units.ts";
import { follow } from "./follow.ts";

const HOUR_MS = 3_600_000;
const errorsMs = [8_000, HOUR_MS, 365 * 24 * HOUR_MS].flatMap((ms) => [ms, -ms]);

/** Wall clocks are wrong for a while, the leader is suspended, and replication fails for longer than MaxDataLoss= allows. */
export const clocks: Theme = {
  ...follow,
  faultsMs: 120_000,
  units: () => withLossLimit(15),
  faults: (stage, _twin, untilMs) => {
    const { members, machines, operators, world } = stage;
    const { clock, random, trace, full, judge } = world;
    const one = <T>(list: readonly T[]): T => list[Math.floor(random() * list.length)]!;
    const leader = () => members.find(isLeading) ?? one(members);

    const home = () => {
      const running = judge.copies().find(({ unit }) => unit === keeping.unit);
      return machines.find(({ id }) => id === running?.machine) ?? one(machines);
    };

    /** A leader usually shares its clock with a machine. */
    const setClocks = async () => {
      const owners = one([[leader(), home()], [leader(), home()], [one(members)], [one(machines)]]);
      const errorMs = one(errorsMs);
      for (const { id, course } of owners) {
        trace(`the clock of ${id} is wrong by ${errorMs} ms`);
        course.errorMs = errorMs;
      }

      // A move chooses a new standby.
      if (random() < 0.3) operators.move(keeping.unit, one(machines).id, untilMs);

      await sleep(clock, random() * 15_000);
      for (const { id, course } of owners) {
        trace(`the clock of ${id} is corrected`);
        course.errorMs = 0;
      }
    };

    const loseHome = async () => {
      if (full.size > 0) return;

      for (const { id } of machines) full.add(id);
      await sleep(clock, random() * 25_000);
      if (!world.isCalm()) {
        powerCut(home(), 5_000 + random() * 10_000, world);
        if (random() < 0.5) restart(leader(), random() * 3_000, stage);
      }

      full.clear();
    };

    let resumesAtMs = 0;

    const suspendLeader = () => {
      if (clock.now() <= resumesAtMs) return;

      const forMs = 2_000 + random() * 18_000;
      resumesAtMs = clock.now() + forMs;
      suspendMember(leader(), forMs, world);
    };

    const rarely = (run: () => unknown) => () => random() < 0.25 && void run();
    return [
      [3, rarely(setClocks)],
      [1, rarely(loseHome)],
      [0.5, rarely(suspendLeader)],
    ];
  },
  deeds: () => [[1, () => {}]],
};
