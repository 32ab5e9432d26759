import { requestRollout } from "../../../../../src/features/rollouts/requests.ts";
import { replicaSet } from "../themes/replica-sets.ts";
import { scripted } from "./script.ts";

/** A revision fails on the first standby. The other instances never ran it, so its rollback must leave them alone. */
function rolledBack(fencing: "lease" | "standbys") {
  const units = replicaSet(fencing).units(3);
  const broken = units.map(({ name, text }) => ({ name, text: text.replace("/bin/db", "/bin/crash") }));
  return scripted(units, async ({ members, world, expect, hostsOf, leader, settled, wait }) => {
    const { judge, replication } = world;
    const { requests } = members[0]!.running!.leadership!.leading()!;
    const names = units.map(({ name }) => name);
    let keys = 0;
    const key = () => `script-${++keys}`;
    const running = () => judge.copies().filter(({ unit }) => unit.startsWith("db@"));

    const inSync = () =>
      expect("stuck: the replica set does not settle", () =>
        names.every((name) => {
          const { replicaSets } = leader();
          const role = replicaSets.statusOf(name)?.role;
          return (role === "primary" || role === "standby") && !replicaSets.restartsAfter(name);
        }),
      );

    /** How many instances ran without interruption while this change was rolled back. */
    const survivors = async (change: () => Promise<unknown>) => {
      await inSync();
      const before = running();
      await change();

      const isRolledBack = () => names.some((name) => leader().view.state.units.get(name)?.undone);

      // The revision must crash before its instance is in sync, or the next instance gets its turn.
      for (let ms = 0; ms < 20_000 && !isRolledBack(); ms += 5, await wait(5)) {
        for (const unit of broken) for (const { boot } of hostsOf(unit)) boot?.systemd.kill(unit.name);
      }

      await expect("the revision is not rolled back", isRolledBack);
      await settled();
      await wait(20_000);
      await inSync();

      return running().filter((copy) => before.includes(copy));
    };

    const replace = () => requests.submit(broken, { desired: "launched", replace: true }, key());
    const roll = () => requestRollout(requests, { units: broken }, key());

    const hasPrimary = (copies: ReturnType<typeof running>, machine = replication.primary()) =>
      copies.some((copy) => copy.machine === machine);

    for (const change of [replace, roll]) {
      const left = await survivors(change);
      if (left.length !== 2 || !hasPrimary(left)) {
        judge.object(`the rollback after ${change.name} restarts an instance that never ran the revision`);
      }

      await requests.desire(names, "launched", key());
    }

    // A restart that is ordered for another reason meanwhile is still due.
    const machine = replication.primary();
    const primary = running().find((copy) => copy.machine === machine)!.unit;
    const left = await survivors(() => replace().then(() => requests.restart([primary], key())));
    if (hasPrimary(left, machine)) judge.object("a rollback cancels the restart of the primary");
  });
}

export const rolledBackScripts = {
  "rolled-back": rolledBack("lease"),
  "fast-rolled-back": rolledBack("standbys"),
};
