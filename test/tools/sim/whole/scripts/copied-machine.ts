import { createSimulatedMachine } from "../../machine/machine.ts";
import { disk } from "../units.ts";
import { undisturbed } from "./delays.ts";
import { database, scripted } from "./script.ts";

/**
 * lease.md, rule 33. The network is simulated, so this shows what depends on the mesh's filter. test/e2e/cluster/mesh-copies.test.ts
 * tests the filter itself.
 */
export const copiedMachine = scripted(
  [disk, database()],
  async (tools) => {
    const { members, machines, world, serving, wait, expect, leader } = tools;
    const original = await serving(database());
    await wait(2_000);

    const copy = createSimulatedMachine(original.id, members[0].timeDaemon, world, 1_000);

    const giveAddressToCopy = (): void => {
      world.trace(`the copy of ${original.id} gets its address`);
      machines[machines.indexOf(original)] = copy;
      for (const connection of original.boot?.connections ?? []) connection.cut();
    };

    await undisturbed(tools, [database()], async () => {
      copy.powerOn();
      await wait(2_000);
      if (world.mutant === "copy-admitted") giveAddressToCopy();
      await wait(20_000);
    });

    // The copy's boot began before the original's ended, and may arrive before or after the bound.
    original.powerOff();
    await wait(world.random() * 8_000);
    world.off.delete(copy.id);
    giveAddressToCopy();

    await expect(
      "stuck: the copy does not replace its original",
      () => leader().view.state.machines.get(copy.id)?.bootId === copy.boot?.id,
    );
    await serving(database());
  },
  { members: [1, 3] },
);
