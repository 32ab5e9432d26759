import { worded } from "../../../../../src/core/cluster/events.ts";
import { crashMember, startMember } from "../member.ts";
import { disk, lonely, reachable, type UnitText } from "../units.ts";
import { database, scripted, type Tools } from "./script.ts";

export const withDelay = (unit: UnitText, seconds: number): UnitText => ({
  ...unit,
  text: `${unit.text}\n[X-Flotilla]\nFailoverDelay=${seconds === Infinity ? "infinity" : `${seconds}s`}\n`,
});

const db = withDelay(database(), 20);
const brief = withDelay(database(), 2);
const web = withDelay(reachable, 20);

/** Runs `fault`, and objects unless each of the units is still the same process afterwards. */
export async function undisturbed(
  tools: Tools,
  units: readonly UnitText[],
  fault: () => Promise<unknown>,
): Promise<void> {
  const processOf = async (unit: UnitText) => {
    const { id, boot } = await tools.serving(unit);
    return `${id} ${boot?.id} ${[...boot!.systemd.cells()].find(({ name }) => name === unit.name)?.turn}`;
  };

  await Promise.all(units.map(processOf));
  await tools.wait(3_000);

  const before = await Promise.all(units.map(processOf));
  await fault();
  await tools.wait(8_000);

  for (const [index, unit] of units.entries()) {
    if ((await processOf(unit)) !== before[index]) {
      tools.world.judge.object(`interrupted: ${unit.name} was restarted`);
    }
  }
}

export async function stopMembers({ members, machines, world, wait }: Tools, forMs: number): Promise<void> {
  for (const member of members) crashMember(member, world);
  await wait(forMs);
  await Promise.all(members.map((member) => startMember(member, machines, world)));
}

/** FailoverDelay= and maintenance. */
export const delayScripts = {
  /** Short interruptions restart nothing that has a delay, and do not slow its neighbour's failover. A long one ends in a failover. */
  blips: scripted(
    [disk, db, web, lonely()],
    async (tools, seed) => {
      const { serving, settled, expect, hostOf, cutOff, operators, machines } = tools;
      const host = await serving(db);
      await serving(lonely());
      await operators.move(lonely().name, host.id, Infinity);
      await settled();

      await undisturbed(tools, [db, web], async () => {
        const healed = cutOff(host, 15_000);
        await expect(
          "stuck: the unit without a delay waits",
          () => (hostOf(lonely()) ?? host) !== host,
          10_000,
        );

        await healed;
      });

      await undisturbed(tools, [db, web], () =>
        Promise.all(machines.map((one) => cutOff(one, 1_000 * (1 + (seed % 15))))),
      );

      await undisturbed(tools, [db, web], () => stopMembers(tools, 12_000));
      const { events } = tools.leader().view.state;
      const restart = events
        .map(worded)
        .findLast(({ kind, unit }) => kind === "restarted" && unit === lonely().name);

      if (!/lease expired.*FailoverDelay=/.test(restart?.message ?? "")) {
        tools.world.judge.object("false_reports: the restart does not name the expired lease");
      }

      const healed = cutOff(host, 40_000);
      await expect("stuck: the delayed unit does not fail over", () => (hostOf(db) ?? host) !== host, 35_000);
      await healed;
    },
    { members: [1, 3] },
  ),

  /** An operator shortens the delay of a unit whose machine is cut off: first in its file, then as the cluster's default. */
  "lowered-delay": scripted([disk, db, lonely()], async (tools) => {
    const { serving, wait, cutOff, operators } = tools;
    let healed = cutOff(await serving(db), 35_000);
    await wait(1_000);
    await operators.submit(withDelay(database(), 1), "launched", Infinity);
    await healed;
    await serving(lonely());
    await wait(5_000);
    await undisturbed(tools, [lonely()], () => operators.setLease({ failoverDelayMs: 20_000 }, Infinity));
    await undisturbed(tools, [lonely()], async () => cutOff(await serving(lonely()), 12_000));
    healed = cutOff(await serving(lonely()), 35_000);
    await wait(1_000);
    await operators.setLease({ failoverDelayMs: 0 }, Infinity);
    await healed;
  }),

  /** Nothing stops during a maintenance, whatever is down. A machine that misses its end keeps its units until the hold expires. */
  maintenance: scripted(
    [lonely(), disk, brief],
    async (tools, seed) => {
      const { serving, wait, expect, leader, hostOf, cutOff, operators } = tools;
      const host = await serving(lonely());
      await undisturbed(tools, [lonely(), brief], async () => {
        await operators.setMaintenance(60_000, Infinity);
        await wait(2_000);
        await stopMembers(tools, 10_000);
        await wait(5_000);
        await cutOff(host, 10_000);
      });

      const healed = cutOff(host, 85_000);
      if (seed % 2 === 0) await stopMembers(tools, 1_000);
      await wait(3_000);
      await operators.setMaintenance(0, Infinity);

      await expect(
        "stuck: no failover after the maintenance",
        () => (hostOf(lonely()) ?? host) !== host,
        80_000,
      );

      await healed;
      await operators.setMaintenance(5_000, Infinity);

      const isOver = () => [...leader().view.state.machines.values()].every(({ hold }) => !hold);
      await wait(12_000);
      await expect("stuck: the maintenance does not end", () => !leader().view.state.maintenance && isOver());
    },
    { members: [1, 3], hasDevices: (seed) => seed % 3 === 0, machines: [2] },
  ),

  /** A maintenance is shortened, and its machine is cut off before it has heard of that. */
  "short-maintenance": scripted(
    [lonely()],
    async ({ serving, wait, expect, leader, cutOff, operators, world }) => {
      const host = await serving(lonely());
      await operators.setMaintenance(40_000, Infinity);

      const holdOf = () => leader().view.state.machines.get(host.id)?.hold;
      await expect("stuck: the machine does not confirm the maintenance", () => holdOf()?.isAcknowledged);

      const healed = cutOff(host, 55_000);
      await operators.setMaintenance(2_000, world.clock.now() + 1_000);
      await wait(1_000);
      await healed;
    },
  ),
};
