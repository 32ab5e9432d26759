import { dateUnits } from "../../core/leader/machines/date-units.ts";
import { type Clock, sleep } from "../../util/clock.ts";
import type { Leading } from "../routes/leading.ts";
import { viewMembers } from "../routes/member.ts";
import { createWake } from "../routes/wake.ts";
import { unitNames } from "../views/unit-cache.ts";
import { createLook, nameOfMachine } from "./look.ts";
import type { Picture } from "./picture.ts";

/** Changes within this time are sent together, in milliseconds. */
const TOGETHER_MS = 100;
/** Time between two looks at what changes with the clock, in milliseconds: remaining times, and how members keep up. */
const CLOCK_MS = 1_000;

/** How long viewers wait for the answers since when units are as they are, in milliseconds. Later ones are a change of their own. */
const DATING_MS = 300;

/** Keeps the picture as this leader sees the cluster, until its term ends or `signal` is aborted. */
export async function followLeader(
  leading: Leading,
  picture: Picture,
  clock: Clock,
  signal: AbortSignal,
): Promise<void> {
  const { leader, consensus } = leading;
  const everything = () => [
    ...[...unitNames(leader), ...picture.ids("units")],
    ...[...leader.view.state.machines.keys(), ...picture.ids("machines")].map(nameOfMachine),
  ];
  let due = new Set(everything());
  let isOver = false;
  const wake = createWake((listener) => {
    const note = (names: readonly string[]) => {
      for (const name of names) due.add(name);
      listener();
    };
    const stops = [
      consensus.onMembers(() => note([...leader.view.state.machines.keys()].map(nameOfMachine))),
      leader.watchers.follow((touched) => {
        isOver ||= touched.length === 0;
        note(touched);
      }),
    ];
    return () => {
      for (const stop of stops) stop();
    };
  }, signal);
  const look = createLook(leading, clock);
  try {
    while (!signal.aborted && !isOver) {
      const isFirst = picture.revision() === 0;
      const names = isFirst ? everything() : due;
      due = new Set();
      await Promise.race([dateUnits(leader, names), sleep(clock, DATING_MS)]);
      const { again, isEarly, ...sight } = await look(names);
      if (signal.aborted) return;
      for (const name of again) due.add(name);
      const members = viewMembers(leading).map(({ lag: _, ...member }) => member);
      if (!isFirst || !isEarly) picture.take({ leader: consensus.id, members, ...sight }, isFirst);
      await wake.next(clock, CLOCK_MS);
      await sleep(clock, TOGETHER_MS);
    }
  } finally {
    wake.end();
  }
}
