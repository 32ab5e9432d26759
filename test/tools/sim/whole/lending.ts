import { sleep } from "../../../../src/util/clock.ts";
import { isLeading, type Stage } from "./stage.ts";

const volume = "vault";
const outsider = "elsewhere";
const freeWithinMs = 15_000;
const askedWithinMs = 20_000;

/**
 * Somebody attaches the volume outside the cluster as soon as it is free, and writes. He gives it back; or he dies, and a
 * person says so; or a person says so although he lives.
 */
export function createLending({ members, operators, world }: Stage): (untilMs: number) => Promise<void> {
  const { clock, random, storage } = world;
  let isLent = false;

  /** Ends, true, as soon as it does. */
  const until = async (condition: () => boolean, limitMs: number): Promise<boolean> => {
    for (const end = clock.now() + limitMs; clock.now() < end && !world.isCalm(); await sleep(clock, 5)) {
      if (condition()) return true;
    }

    return false;
  };

  /** The cluster says that it would have it, and who has it. */
  const isMissed = () =>
    members
      .filter(isLeading)
      .some(({ running }) => running?.replica.state.volumes.get(volume)?.problem?.owner === outsider);

  const giveBack = () => storage.detach(volume, outsider, outsider);

  const lend = async (untilMs: number): Promise<void> => {
    if (random() < 0.7) void operators.desire("srv-vault.mount", "inactive", untilMs);
    if (!(await until(() => storage.lend(volume, outsider), freeWithinMs))) return;

    await sleep(clock, random() * 3_000);
    await operators.desire("srv-vault.mount", "launched", untilMs);
    await operators.desire("vault.service", "launched", untilMs);
    await sleep(clock, random() * 5_000);

    const chance = random();
    if (chance < 0.4) return giveBack();

    const isLie = chance > 0.8;
    if (isLie) storage.lieAbout(outsider, true);
    else storage.die(outsider);

    // It may count although no answer came.
    const isSaid = await until(isMissed, askedWithinMs);
    if (isSaid && (await operators.releaseVolume(volume, outsider, untilMs))) {
      await until(() => storage.owner(volume) !== outsider, askedWithinMs);
    }

    if (isLie && !isSaid) storage.lieAbout(outsider, false);
    giveBack();

    // The word holds until then: who comes back earlier makes a lie of it.
    if (isSaid) await until(() => storage.isWithMachine(volume), Number.POSITIVE_INFINITY);
  };

  return async (untilMs) => {
    if (isLent) return;

    isLent = true;
    await lend(untilMs);
    isLent = false;
  };
}
