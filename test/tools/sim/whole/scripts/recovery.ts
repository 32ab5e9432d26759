import { keeping } from "../copies.ts";
import { disk, followed, kept, measured, work } from "../units.ts";
import { database, misspelt, replica, scripted, type Tools } from "./script.ts";

const db = database();
const keep = kept.find(({ name }) => name === keeping.unit)!;

/** Situations from which a service has to recover by itself, with its data. */
export const recoveryScripts = {
  /** A machine shuts down just after it started a service with local data. The leader has not seen that start. */
  "unseen-start": scripted(
    kept,
    async ({ serving, settled, wait, expect, leader, operators, machines, world }) => {
      await serving(keep);
      world.hooks.began = (id) => {
        world.hooks.began = () => {};
        const target = machines.find((machine) => machine.id === id)!;
        for (const connection of target.boot!.connections) connection.cut();
        target.shutDown("reboot");
      };

      await operators.move(keep.name, undefined, Infinity);
      await wait(20_000);
      await settled();

      const { id } = await serving(keep);
      await expect(
        "false_reports: the newest data are recorded on another machine",
        () => leader().view.state.newestData.get(keep.name)?.machine === id,
      );
    },
  ),

  /** No other machine has room for a restore, so the service returns to the machine with its data. */
  "data-return": scripted(
    kept.map((unit) => (unit === keep ? { ...keep, text: `${keep.text}OnFailure=stay\n` } : unit)),
    async ({ serving, wait, cutOff, machines, world }) => {
      const host = await serving(keep);
      await wait(8_000);
      for (const machine of machines) if (machine !== host) world.full.add(machine.id);
      await cutOff(host, 12_000);
      await serving(keep);
    },
  ),

  /** A former standby is chosen again, and the primary is lost before it has sent a new snapshot. */
  "former-standby": scripted(followed, async ({ serving, wait, expect, leader, operators, machines }) => {
    const host = await serving(keep);

    const standby = () =>
      machines.find(({ id }) => id === leader().view.state.newestData.get(keep.name)?.copy?.machine);

    for (let round = 0; round < 2; round++) {
      await wait(20_000);
      const former = await expect("stuck: there is no standby", standby);
      void operators
        .setDrained(former, true, Infinity)
        .then(() => wait(2_000))
        .then(() => operators.setDrained(former, false, Infinity));

      await expect("stuck: a drained standby is not replaced", () => standby() !== former);
    }

    host.powerOff();
    await wait(15_000);
  }),

  /** The standby reboots. The service's machine loses its power before, during or after the copy to the next standby. */
  "early-standby": scripted(measured, async ({ serving, wait, expect, leader, machines }, seed) => {
    const host = await serving(keep);
    const dataset = () => leader().view.state.newestData.get(keep.name);
    await wait(20_000);

    const former = await expect("stuck: there is no standby", () =>
      machines.find(({ id }) => id === dataset()?.copy?.machine),
    );
    former.powerOff();
    await expect(
      "stuck: a small dataset waits for its standby",
      () => dataset()?.copy?.machine !== former.id,
      20_000,
    );
    await expect(
      "lost_acks: the former replica is given up",
      () => dataset()?.fallback?.copy.machine === former.id,
      0,
    );

    former.powerOn();
    await wait((seed % 20) * 1_000);
    host.powerOff();
    await wait(15_000);
  }),

  /** The remaining machine may not take all instances of a lost one. */
  crowded: scripted(
    [1, 2, 3].map(work),
    async ({ serving, cutOff }) => cutOff(await serving(work(3)), 12_000),
    { machines: [2] },
  ),

  /** A definition that systemd rejects is refused. If the machine cannot verify it beforehand, it is rolled back. */
  typo: scripted([disk, db], async ({ serving, settled, operators, world }) => {
    await serving(db);
    if (await operators.submit(misspelt(db), "launched", Infinity)) {
      world.judge.object("false_reports: a definition that systemd rejects was accepted");
    }

    await serving(db, 0);
    world.hooks.called = (_, call) => (call === "verifyUnits" ? "before" : undefined);
    await operators.submit(misspelt(db), "launched", Infinity);
    await settled();
    await serving(db);
  }),

  /** After a power cut only the last of three other machines can start the service. The seed chooses the causes. */
  "next-machine": scripted(
    [disk, db],
    async ({ serving, expect, leader, machines, world }, seed) => {
      const host = await serving(db);
      const full = new Set<string>();
      world.hooks.called = (id, call) => (full.has(id) && call === "writeFiles" ? "before" : undefined);

      const unfit = machines.filter((machine) => machine !== host).slice(0, 2);
      for (const [n, machine] of unfit.entries()) {
        const failing = [db, disk, undefined][Math.floor(seed / 3 ** n) % 3];
        if (failing) machine.cannotStart.add(failing.name);
        else full.add(machine.id);
      }

      host.powerOff();
      await expect("stuck: no failover", () => leader().view.homeOf(db.name) === unfit[0]!.id);
      await expect(
        "stuck: the failover stays on an unfit machine",
        () => leader().view.homeOf(db.name) !== unfit[0]!.id,
        10_000,
      );

      await serving(db, 10_000);
    },
    { machines: [4] },
  ),

  steps: scripted([disk, db, replica(1)], failEveryCall, { machines: [2] }),
};

/** Repeats an operation until each of its calls to a machine has failed once. Seeds 1 to 12 cover all combinations. */
async function failEveryCall(
  { serving, settled, wait, expect, hostOf, leader, operators, world }: Tools,
  seed: number,
) {
  const when = seed % 2 === 0 ? "before" : "after";
  const versionOf = seed % 4 < 2 ? database : (version: string) => replica(1, version);
  const { name } = versionOf("1");
  const present = () => leader().view.state.units.get(name)!;

  const operate = [
    (round: number) => operators.submit(versionOf(`round ${round}`), "launched", Infinity),
    () => operators.move(name, undefined, Infinity),
    async () => {
      await operators.destroy(name, Infinity);
      await expect(
        `stuck: ${name} is not removed`,
        () => !leader().view.homeOf(name) && !hostOf(versionOf("1")),
      );

      await operators.submit(versionOf("1"), "launched", Infinity);
    },
  ][seed % 3]!;

  await serving(present());
  for (let round = 1, calls = 1; calls >= round - 1; round++) {
    calls = 0;
    world.hooks.called = () => (++calls === round ? when : undefined);
    await operate(round);
    await settled();
    await serving(present());
    await wait(200);
  }
}
