import { acceptDataLoss, volumeCopiesOf } from "../../../../../src/features/datasets/requests.ts";
import { isRedundant, MIRRORED } from "../mirrors.ts";
import { ledger } from "../themes/sync-volumes.ts";
import { scripted, type Tools } from "./script.ts";

export function volumeTools({ world, machines, members, leader, expect, wait }: Tools) {
  const { mirrors, cuts } = world;
  const record = () => leader().view.state.syncVolumes.get(MIRRORED)!;

  const writing = async () => {
    const before = mirrors.acknowledged;
    await expect("stuck: no write is acknowledged", () => mirrors.acknowledged > before + 5);
  };

  return {
    record,
    writing,
    /** Waits for two good copies, and returns the primary, the secondary and the third machine. */
    mirrored: async () => {
      await expect(
        "stuck: there is no second copy",
        () => record()?.phase === "mirrored" && isRedundant(mirrors),
        120_000,
      );

      await writing();
      await wait(15_000);

      const pair = [record().primary, record().secondary].map(
        (copy) => machines.find(({ id }) => id === copy?.machine)!,
      );
      return [pair[0]!, pair[1]!, machines.find((machine) => !pair.includes(machine))!] as const;
    },
    /** The machine receives nothing more, but its last answer still arrives. */
    deafen: ({ id }: { id: string }) => {
      for (const other of [...members, ...machines]) cuts.cut(other.id, id);
    },
  };
}

/** One case for each safety rule of the state machine. */
const rules = scripted([ledger], async (tools) => {
  const { world, operators, wait, leader } = tools;
  const { mirrors, cuts, judge, clock } = world;
  const { record, writing, mirrored, deafen } = volumeTools(tools);

  let [primary, secondary] = await mirrored();
  await operators.move(MIRRORED, secondary.id, clock.now() + 60_000);
  await wait(10_000);
  if (mirrors.discards > 0) judge.object("a planned move discards unsynced writes");

  // An isolated primary must not write during the rest of its lease.
  [primary] = await mirrored();
  deafen(primary);
  await wait(15_000);
  await writing();

  // The primary is isolated just as it reports that the secondary has caught up.
  mirrors.onReport = ({ order, peer, image }) => {
    if (order.role !== "primary" || peer?.disk !== "current") return;
    mirrors.onReport = () => {};
    deafen({ id: image.machine });
  };

  cuts.heal();
  await wait(40_000);
  cuts.heal();

  // The secondary is stale when the primary fails, and a decision from before that arrives late.
  [primary, secondary] = await mirrored();
  const earlier = record();
  cuts.cut(primary.id, secondary.id);
  await writing();
  primary.powerOff();
  await leader().syncVolumes.change(MIRRORED, earlier, { isFull: true });
  if (record().phase === "mirrored") judge.object("a stale copy is recorded as good again");
  await wait(20_000);
  cuts.heal();
  primary.powerOn();

  // The secondary's disk fails just before the primary does, so the leader never hears of it.
  [primary, secondary] = await mirrored();
  mirrors.failing.add(secondary.id);
  for (const member of tools.members) cuts.cut(primary.id, member.id);
  await wait(500);
  primary.powerOff();
  mirrors.failing.clear();
  await wait(20_000);

  if (record().phase === "alone" && record().primary.machine === secondary.id) {
    judge.object("a stale copy is recorded as the only good one");
  }

  cuts.heal();
  primary.powerOn();
  await mirrored();
});

/** Copies are replaced, a failed disk is left, and a stale copy is used only with consent. */
const repairs = scripted([ledger], async (tools) => {
  const { world, operators, members, wait, expect, hostOf, leader } = tools;
  const { mirrors, judge, clock } = world;
  const { writing, mirrored } = volumeTools(tools);

  const [first] = await mirrored();
  first.powerOff();
  await writing();
  await mirrored();
  first.powerOn();
  await expect("a replaced copy is not deleted", () => mirrors.images.size === 2);

  await operators.move(MIRRORED, first.id, clock.now() + 60_000);
  await expect("stuck: no move to a third machine", () => hostOf(ledger) === first);

  await mirrored();
  mirrors.failing.add(first.id);
  await wait(1_000);

  const [primary, secondary] = await mirrored();
  mirrors.failing.clear();

  secondary.powerOff();
  const kept = mirrors.acknowledged;
  await writing();

  const { image } = mirrors.devices.get(primary.id)!;
  primary.powerOff();
  secondary.powerOn();
  await wait(40_000);

  if (!leader().view.state.events.some(({ kind }) => kind === "data-waiting")) {
    judge.object("the wait is not reported");
  }

  mirrors.acknowledged = kept;
  mirrors.hasConsent = true;
  await acceptDataLoss(members[0]!.running!.leadership!.leading()!.requests, MIRRORED, "consent");
  await writing();
  mirrors.hasConsent = false;
  primary.powerOn();
  await mirrored();

  if (!mirrors.images.has(image) || image.writes <= kept) {
    judge.object("the copy with the lost writes is not kept");
  }
});

/** Two failed disks, a destroy, a rolling reboot, a new constraint, a rename, and the way out of the volume and back. */
const lifecycle = scripted([ledger], async (tools) => {
  const { world, operators, wait, expect, leader } = tools;
  const { mirrors, judge, clock } = world;
  const { record, mirrored } = volumeTools(tools);

  for (const { id } of (await mirrored()).slice(0, 2)) mirrors.failing.add(id);
  await wait(20_000);

  const { epoch } = record();
  await wait(20_000);
  if (record().epoch > epoch) judge.object("two failed copies keep swapping their roles");
  if (leader().syncVolumes.statusOf(MIRRORED)?.state !== "waiting") judge.object("the wait is not reported");
  mirrors.failing.clear();
  await mirrored();

  await operators.destroy(MIRRORED, clock.now() + 60_000);
  await expect("an unused volume stays up", () => mirrors.devices.size === 0);

  await operators.submit(ledger, "launched", clock.now() + 60_000);
  await mirrored();

  await operators.reboot(tools.machines, false, clock.now() + 60_000);
  await expect("stuck: the reboots do not end", () => !leader().view.state.rebootRound?.left.length, 600_000);

  const [, , third] = await mirrored();

  const apply = (text: string, name = MIRRORED) =>
    operators.submit({ name, text }, "launched", clock.now() + 60_000);

  const generation = () => leader().view.state.placements.get(MIRRORED)?.generation;
  const started = generation();
  for (const size of ["2G", "900T"]) await apply(ledger.text.replace("512M", size));

  if (!leader().view.state.units.get(MIRRORED)?.text.includes("sync 2G")) {
    judge.object("an impossible size is accepted, or a possible one refused");
  }

  if (generation() !== started) judge.object("a new size restarts the service");

  await operators.desire(MIRRORED, "loaded", clock.now() + 60_000);
  await apply(`${ledger.text}[X-Fleet]\nMachineID=${third.id}\n`);
  await expect("stuck: the volume does not follow a constraint", () => tools.hostOf(ledger) === third);

  await apply(ledger.text);
  await mirrored();

  await operators.destroy(MIRRORED, clock.now() + 60_000);
  const renamed = { ...ledger, name: "renamed.service" };
  await apply(renamed.text, renamed.name);
  await tools.serving(renamed);

  const outside = {
    ...renamed,
    text: ledger.text.replace(/DataStandby=.*/, "DataBackup=/srv/backup"),
    files: [{ kind: "file" as const, name: "restic.env", text: "RESTIC_PASSWORD=x\n" }],
  };

  await operators.submit(outside, "launched", clock.now() + 60_000);
  await expect(
    "stuck: the data do not leave",
    () => record().contents === "outside" && mirrors.devices.size === 0,
  );

  await operators.rollback(renamed.name, clock.now() + 60_000);
  await expect(
    "stuck: the data do not return",
    () => record().contents === "inside" && record().phase === "mirrored",
  );

  await operators.destroy(renamed.name, clock.now() + 60_000);
  for (const { remove } of await volumeCopiesOf(leader(), renamed.name)) await remove?.();
  if (mirrors.images.size > 0) judge.object("copies cannot be deleted right after a destroy");
});

export const syncVolumeScripts = {
  "sync-rules": rules,
  "sync-repairs": repairs,
  "sync-lifecycle": lifecycle,
};
