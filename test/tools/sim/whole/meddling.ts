import type { Desired } from "../../../../src/core/cluster/state.ts";
import { sleep } from "../../../../src/util/clock.ts";
import { chooseAmong, type Weighed } from "./chance.ts";
import { createLending } from "./lending.ts";
import { buryDead, changeMind, haste, hurry, removeCutOff, startByHand } from "./losing.ts";
import type { Stage } from "./stage.ts";
import type { Theme } from "./theme.ts";
import { brokenTexts, texts } from "./units.ts";

/** People who do not know what goes on, one after another, until `untilMs`. */
export async function runPeople(stage: Stage, { deeds }: Theme, untilMs: number): Promise<void> {
  const { clock, random } = stage.world;
  const pick = chooseAmong(deeds(stage, untilMs + 20_000), random);
  while (clock.now() < untilMs) {
    await sleep(clock, random() * 3_000);
    pick()();
  }
}

/** All that people do, with how often each comes among the others. */
export function deedsOf(stage: Stage, untilMs: number): readonly Weighed[] {
  const { machines, operators, world } = stage;
  const { random } = world;
  const pick = <T>(list: readonly T[]): T => list[Math.floor(random() * list.length)]!;
  const unit = () => pick(texts(random));
  const name = () => unit().name;
  const machine = () => pick(machines);
  const lend = createLending(stage);
  const desired = (): Desired => pick(["inactive", "loaded", "launched", "launched"]);

  return [
    [4, () => operators.submit(unit(), pick(["launched", "launched", undefined]), untilMs)],
    [1.5, () => operators.desire(name(), desired(), untilMs)],
    [2, () => operators.destroy(name(), untilMs)],
    [1, () => operators.move(name(), random() < 0.5 ? machine().id : undefined, untilMs)],
    [1, () => operators.restart(name(), untilMs)],
    [0.7, () => operators.setDrained(machine(), true, untilMs)],
    [0.7, () => operators.setDrained(machine(), false, untilMs)],
    [0.7, () => operators.reboot(machines, random() < 0.5, untilMs)],
    [0.3, () => operators.remove(machine(), untilMs)],
    [0.3, () => removeCutOff(stage, machine(), untilMs)],
    [1, () => operators.enrol(machine(), untilMs)],
    [0.5, () => operators.setLease({ ttlMs: 1_000 + Math.floor(random() * 7_000) }, untilMs)],
    [0.5, () => operators.setLease({ graceMs: 100 + Math.floor(random() * 1_500) }, untilMs)],
    [0.5, () => buryDead(stage, machine(), untilMs)],
    [1, () => haste(stage, machine(), untilMs)],
    [1, () => changeMind(stage, machine(), untilMs)],
    [0.5, () => hurry(stage, machine(), untilMs)],
    [2, () => operators.submit(pick(brokenTexts()), pick(["launched", undefined]), untilMs)],
    [2, () => lend(untilMs)],
    [1, () => startByHand(machine(), name(), world)],
  ];
}
