import { keeping } from "../copies.ts";
import { cutPowerOfMember, startMember } from "../member.ts";
import { isLeading } from "../stage.ts";
import { clocks } from "../themes/clocks.ts";
import { scripted, type Tools } from "./script.ts";

const units = clocks.units(3);
const service = units.find(({ name }) => name === keeping.unit)!;
const errorOf = (seed: number): number => (seed % 2 === 1 ? 365 * 24 : 1) * 3_600_000;

async function replicated({ serving, expect, leader }: Tools) {
  await serving(service);
  await expect("stuck: no backup counts", () => leader().view.state.backups.get(service.name)?.at);
  return serving(service);
}

export const clockScripts = {
  /** The clocks of the leader and the machine are ahead for a few backups. Then replication fails, and later the machine. */
  "corrected-clock": scripted(units, async (tools, seed) => {
    const { members, machines, world, wait } = tools;
    const home = await replicated(tools);
    for (const errorMs of [errorOf(seed), 0]) {
      for (const { course } of [members[0]!, home]) course.errorMs = errorMs;
      await wait(4_000);
    }

    for (const { id } of machines) world.full.add(id);
    await wait(25_000);
    home.powerOff();
    world.full.clear();
    await wait(20_000);
  }),

  /** A move to the standby chooses another one, while the leader's clock is ahead. */
  "standby-from-the-future": scripted(units, async (tools, seed) => {
    const { members, operators, world, leader, expect } = tools;
    await replicated(tools);
    const standby = () => leader().view.state.newestData.get(service.name)?.copy?.machine;
    const former = standby();

    members[0]!.course.errorMs = errorOf(seed);
    await operators.move(service.name, former, world.clock.now() + 30_000);
    await expect("stuck: no standby is chosen", () => standby() && standby() !== former);
    members[0]!.course.errorMs = 0;
    await replicated(tools);
  }),

  /** The leader fails with the machine, and the clock of the next one is behind by less than the age of the last backup. */
  "late-successor": scripted(
    units,
    async (tools) => {
      const { members, machines, world, wait } = tools;
      const home = await replicated(tools);
      const leading = members.find(isLeading)!;
      for (const member of members) if (member !== leading) member.course.errorMs = -20_000;

      await wait(2_000);
      for (const { id } of machines) world.full.add(id);
      await wait(25_000);
      home.powerOff();
      cutPowerOfMember(leading, world);
      world.full.clear();
      await wait(20_000);
      await startMember(leading, machines, world);
    },
    { members: [3] },
  ),
};
