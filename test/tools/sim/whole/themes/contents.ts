import { restart, sicken } from "../accidents.ts";
import { pauseMember } from "../member.ts";
import { isLeading } from "../stage.ts";
import type { Theme } from "../theme.ts";
import { brokenTexts, checkedUnits, firstUnits, texts } from "../units.ts";
import { everything } from "./everything.ts";

const names = [
  "srv-nas.mount",
  "db-1.service",
  "db-2.service",
  "db-3.service",
  "web.service",
  "lonely.service",
];

/**
 * Units get other contents, and are ill, while only leaders are lost: no machine fails, so nothing starts anew and hides
 * what a leader has forgotten.
 */
export const contents: Theme = {
  ...everything,
  faultsMs: 30_000,
  members: [3],
  machines: [2, 3],
  isRestoring: () => false,
  units: () => firstUnits.filter(({ name }) => names.includes(name)),
  faults: (stage) => {
    const { members, world } = stage;
    const { random } = world;
    const leader = () => members.find(isLeading) ?? members[0]!;

    return [
      [1, () => restart(leader(), random() * 3_000, stage)],
      [1, () => pauseMember(leader(), random() * 6_000, world)],
      [2, () => sicken(checkedUnits, 4_000 + random() * 6_000, world)],
    ];
  },
  deeds: ({ operators, world }, untilMs) => {
    const pick = <T>(list: readonly T[]): T => list[Math.floor(world.random() * list.length)]!;
    const known = () => pick(texts(world.random).filter(({ name }) => names.includes(name)));
    return [
      [2, () => operators.submit(known(), "launched", untilMs)],
      [1, () => operators.submit(pick(brokenTexts()), "launched", untilMs)],
    ];
  },
};
