import { unitDirectory } from "../../../../../src/core/lease/paths.ts";
import { createLife } from "../../clock.ts";
import { connectSimulated } from "../../machine/link.ts";
import type { SimulatedMachine } from "../../machine/machine.ts";
import { freeze, override } from "../accidents.ts";
import { startByHand } from "../losing.ts";
import { clusterId, startMember, stopMember } from "../member.ts";
import { alternative, disk, lonely, reachable, shelves, vault } from "../units.ts";
import { database, scripted } from "./script.ts";

const db = database();
const unfenced = lonely("", "no");

/** Rare situations in which a unit could run twice. */
export const fencingScripts = {
  /** A machine resumes after its address has failed over, and the command that removes the address hangs. */
  thaw: scripted([reachable], async ({ serving, wait, world }) => {
    const host = await serving(reachable);
    host.stuck.add("flotilla-address@192.0.2.50.service");
    freeze(host, 8_500, world);
    await wait(12_000);
  }),

  /** A person starts a unit wherever its files appear, while it still runs on another machine. */
  "manual-start": scripted([lonely()], async ({ serving, settled, wait, cutOff, operators, world }) => {
    await serving(lonely());
    world.hooks.wrote = ({ systemd }) => systemd.start(lonely().name, () => {});
    await operators.move(lonely().name, undefined, Infinity);
    await settled();

    const healed = cutOff(await serving(lonely()), 8_000);
    await wait(100);
    await operators.submit(lonely("", "no"), "launched", Infinity);
    await healed;
    world.hooks.wrote = () => {};
  }),

  /** The target of a move is cut off with a unit's file. A person starts the unit there, and then makes it exclusive. */
  "left-file": scripted([unfenced], async ({ serving, expect, wait, cutOff, machines, operators, world }) => {
    await serving(unfenced);
    let target: SimulatedMachine | undefined;
    world.hooks.wrote = (boot, paths) => {
      if (!paths.includes(`${unitDirectory}/${unfenced.name}`)) return;

      world.hooks.wrote = () => {};
      target = machines.find((machine) => machine.boot === boot)!;
      void cutOff(target, 30_000);
    };

    await operators.move(unfenced.name, undefined, Infinity);
    startByHand(await expect("stuck: no machine is prepared", () => target), unfenced.name, world);
    await operators.submit(lonely(), "launched", Infinity);
    await serving(lonely());
    await wait(30_000);
  }),

  /** A machine is cut off with many mounts that do not stop. */
  jam: scripted(
    shelves,
    async ({ serving, cutOff }) => {
      const host = await serving(shelves.at(-1)!);
      for (const { name } of shelves) host.stuck.add(name);
      await cutOff(host, 12_000);
    },
    { machines: [1] },
  ),

  /** The only member grants long leases and restarts. Meanwhile it loses a machine. */
  pause: scripted([lonely()], async ({ serving, cutOff, members, machines, world }) => {
    const host = await serving(lonely());
    await stopMember(members[0]!, world);
    await Promise.all([cutOff(host, 35_000), startMember(members[0]!, machines, world)]);
  }),

  /** A local drop-in would take the unit out of the slice that the fence kills. */
  override: scripted([lonely()], async ({ serving, wait, cutOff, operators, machines, world }) => {
    const host = await serving(lonely());
    const edited = machines.find((machine) => machine !== host)!;
    override(edited, lonely().name, world);
    await wait(10_000);
    await operators.move(lonely().name, edited.id, Infinity);
    await wait(5_000);
    await cutOff(edited, 12_000);
  }),

  /** A unit that ignores SIGTERM is destroyed and submitted again while its machine is cut off. */
  resubmit: scripted([lonely()], async ({ serving, wait, cutOff, operators }) => {
    const host = await serving(lonely());
    host.stuck.add(lonely().name);

    const healed = cutOff(host, 12_000);
    await wait(1_400);
    await operators.destroy(lonely().name, Infinity);
    await operators.submit(lonely(), "launched", Infinity);
    await healed;
  }),

  /** A service and its mount take long to stop for a move, and then their device is wanted under another name. */
  unmount: scripted([disk, db], async ({ serving, wait, operators }) => {
    (await serving(db)).stuck.add(disk.name).add(db.name);
    await operators.move(db.name, undefined, Infinity);
    await wait(6_000);
    for (const unit of alternative) await operators.submit(unit, "launched", Infinity);
    await wait(6_000);
  }),

  /** A move is taken back because the mount is in use. */
  "busy-mount": scripted([disk, db], async ({ serving, wait, operators }) => {
    (await serving(db)).isInUse = true;
    await operators.move(db.name, undefined, Infinity);
    await wait(20_000);
  }),

  /** A host outside the cluster has the volume twice. Only the first time does it die, which an operator confirms. */
  outsider: scripted(vault, async ({ serving, wait, expect, leader, operators, world: { storage } }) => {
    for (const dies of [true, false]) {
      await serving(vault[1]!);
      for (const { name } of vault) await operators.desire(name, "inactive", Infinity);
      await expect("stuck: the volume is not detached", () => storage.lend("vault", "elsewhere"));

      await wait(2_000);
      for (const { name } of vault) await operators.desire(name, "launched", Infinity);

      await expect(
        "false_reports: the owner is not named",
        () => leader().view.state.volumes.get("vault")?.problem?.owner === "elsewhere",
      );

      await wait(5_000);
      if (!dies) return storage.detach("vault", "elsewhere", "elsewhere");

      storage.die("elsewhere");
      await operators.releaseVolume("vault", "elsewhere", Infinity);
    }
  }),

  /** Many failovers by fencing devices, some of which report success and leave the machine on. */
  devices: scripted(
    [disk, db],
    async ({ serving, cutOff }) => {
      for (let round = 0; round < 12; round++) await cutOff(await serving(db), 8_000);
    },
    { hasDevices: () => true },
  ),

  /** The connection of a former leader arrives after the present leader has registered. */
  deposed: scripted([lonely()], async ({ serving, world }) => {
    const life = createLife(world.clock);
    const caller = { id: "deposed", life, clock: life.clock, connections: new Set<never>() };
    const { signal } = new AbortController();

    const as = {
      cluster: clusterId,
      epoch: 1,
      nextSeq: () => 1,
      from: null,
      signal,
      onRegistered: async () => {},
      onRenewal: () => {},
    };

    await connectSimulated(await serving(lonely()), caller, as, world).then(
      (link) => link.readFiles([]),
      (error) => world.trace(`the former leader is refused: ${error}`),
    );
  }),
};
