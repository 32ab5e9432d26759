import { leaseParameters } from "../../../../../src/core/lease/bound.ts";
import { requestRollout } from "../../../../../src/features/rollouts/requests.ts";
import { powerCut, restart } from "../accidents.ts";
import { replicaSet } from "../themes/replica-sets.ts";
import { scripted, type Tools } from "./script.ts";

/** Waits until all instances count in an election, and their progress is recorded. */
export async function settledSet({ expect, leader, machines, world: { replication } }: Tools) {
  const record = () => leader().view.state.replicaSets.get("db@.service");
  const seatOn = (id: string) => Object.values(record()?.seats ?? {}).find(({ machine }) => machine === id);
  await expect(
    "stuck: the replica set does not become whole",
    () => replication.isWhole() && machines.every(({ id }) => seatOn(id)?.reached?.epoch === record()?.epoch),
    120_000,
  );

  const primary = machines.find(({ id }) => id === replication.primary())!;
  const [first, second] = machines.filter((machine) => machine !== primary);
  return { primary, first: first!, second: second!, seatOn, epoch: () => record()?.epoch };
}

/** A revision reaches a primary that locks out both standbys. If one standby fails, the revision may be at fault, and stops there. */
function lockedOut() {
  const units = replicaSet("lease").units(3);

  const revision = (version: number) =>
    units.map(({ name, text }) => ({ name, text: text.replace("/bin/db 0", `/bin/db ${version}`) }));

  return scripted(units, async (tools) => {
    const { members, wait, expect, hostsOf, leader, world } = tools;
    const { replication, judge, cuts } = world;
    const { requests } = members[0]!.running!.leadership!.leading()!;
    const hostsWith = (version: number) => revision(version).flatMap(hostsOf);

    const completed = () =>
      expect(
        "stuck: the rollout does not complete",
        () => leader().view.state.rollouts.get("db@.service")?.phase === "completed",
        120_000,
      );

    const { primary, first, second } = await settledSet(tools);
    replication.unreachable.add(primary.id);

    // A leader that has seen the standbys lose the primary would replace it instead.
    for (const standby of [first, second]) powerCut(standby, 0, world);
    await wait(40_000);
    if (replication.primary() !== primary.id) judge.object("needless_failover: the primary is replaced");
    await requestRollout(requests, { units: revision(1) }, "correction");

    await expect(
      "stuck: the correction does not reach the primary",
      () => hostsWith(1).includes(primary),
      120_000,
    );

    replication.unreachable.clear();
    await completed();

    const healthy = await settledSet(tools);
    cuts.cut(healthy.first.id, healthy.primary.id);
    await wait(3_000);
    await requestRollout(requests, { units: revision(2) }, "mistake");
    await wait(60_000);
    if (hostsWith(1).length !== 2) judge.object("a revision that cannot replicate passes the first standby");
    await requests.desire([revision(2).find((unit) => hostsOf(unit).length > 0)!.name], "inactive", "stop");
    await expect("stuck: a stopped standby holds up the others", () => hostsWith(1).length === 0);

    cuts.heal();
    await requests.desire(
      units.map(({ name }) => name),
      "launched",
      "start",
    );

    await completed();
  });
}

export const replicaSetScripts = {
  "locked-out": lockedOut(),

  /** PrimaryFencing=standbys is as fast with a long lease as with a short one. */
  "long-lease": scripted(
    replicaSet("standbys").units(3),
    async (tools) => {
      const { primary, epoch } = await settledSet(tools);
      const before = epoch();
      const outage = tools.cutOff(primary, 20_000);

      await tools.expect(
        "stuck: the election waits for a share of the lease",
        () => epoch() !== before,
        1_500,
      );

      await tools.expect(
        "stuck: the promotion waits for the lease",
        () => tools.leader().view.state.replicaSets.get("db@.service")?.phase === "active",
        5_000,
      );

      await outage;
      await settledSet(tools);
    },
    { lease: () => leaseParameters({ ttlMs: 30_000 }) },
  ),

  /** A slow primary stays. One that hangs, or that its standbys cannot reach, is replaced. */
  stalls: scripted(replicaSet("lease").units(3), async (tools) => {
    const { wait, expect, world } = tools;
    const { replication, judge } = world;
    const { primary: slow, epoch } = await settledSet(tools);
    const before = epoch();

    replication.stall(slow.id, "load", 40_000);
    await wait(45_000);
    if (epoch() !== before) judge.object("needless_failover: a slow primary is replaced");

    for (const cause of ["server", "hook", "standbys", "standbys, under a new leader"] as const) {
      const { primary } = await settledSet(tools);
      if (cause === "server" || cause === "hook") replication.stall(primary.id, cause, Infinity);
      else replication.unreachable.add(primary.id);

      if (cause.endsWith("leader")) {
        await wait(3_000);
        restart(tools.members[0]!, 0, tools);
      }

      await expect(
        `stuck: a primary that is blocked by its ${cause} is not replaced`,
        () => ![undefined, primary.id].includes(replication.primary()),
        20_000,
      );

      replication.unreachable.clear();
    }

    // This standby can be rebuilt only after the primary has been restarted.
    const { primary, first } = await settledSet(tools);
    replication.stall(primary.id, "server", Infinity);
    powerCut(first, 0, world);
    replication.replaceDisk(first.id, false);
    await settledSet(tools);
  }),

  /** Both standbys need log that is gone, and one of them has acknowledged more than the other. */
  "lost-log": scripted(replicaSet("standbys").units(3), async (tools, seed) => {
    const { wait, expect, world } = tools;
    const { replication, judge } = world;
    const { primary, first, second } = await settledSet(tools);
    const behind = seed % 2 === 0 ? first : second;

    replication.lagging.add(behind.id);
    await wait(3_000);
    replication.unreachable.add(primary.id);
    await wait(3_000);
    replication.recycleLog(primary.id);

    // A leader that has seen the standbys lose the primary would replace it instead.
    for (const standby of [first, second]) powerCut(standby, 0, world);
    replication.unreachable.clear();
    replication.lagging.clear();

    await expect(
      "stuck: the standbys are not rebuilt",
      () => {
        if (replication.rebuilds() > 1) judge.object("rebuilt_together: both standbys are being rebuilt");
        return replication.isWhole();
      },
      120_000,
    );
  }),

  /** The primary fails just after a standby was promoted by hand. */
  stray: scripted(replicaSet("standbys").units(3), async (tools) => {
    const { primary, first } = await settledSet(tools);
    tools.world.replication.promoteByHand(first.id, false);
    await tools.wait(500);
    powerCut(primary, 30_000, tools.world);
    await settledSet(tools);
  }),

  /** The only standby with the last writes loses them: when the primary fails, or unseen between its choice and its promotion. */
  revert: scripted(replicaSet("standbys").units(3), async (tools, seed) => {
    const { wait, members, world } = tools;
    const { replication } = world;
    const { primary, first, second, seatOn } = await settledSet(tools);
    replication.lagging.add(second.id);
    await wait(25_000);

    const revert = () => {
      replication.revertDisk(first.id, seatOn(first.id)!.reached!);
      replication.lagging.clear();
    };

    powerCut(primary, 30_000, world);
    if (seed % 3 !== 1) {
      powerCut(first, 0, world);
      revert();
      if (seed % 3 === 0) replication.replaceDisk(first.id, true);
    } else {
      const { hook } = replication;
      replication.hook = (at, call) => {
        if (call.verb !== "promote") return hook(at, call);

        replication.hook = hook;
        revert();
        restart(members[0]!, 6_000, tools);
        first.boot!.systemd.kill(call.unit);

        return undefined;
      };
    }

    await wait(20_000);
    await settledSet(tools);
  }),
};
