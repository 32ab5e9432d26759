// Disks that hang, or return to an earlier state.
import { execFile } from "node:child_process";
import { renameSync } from "node:fs";
import { promisify } from "node:util";
import { signalReceiver } from "../../../../e2e/fixtures/replica-set.ts";
import { failDisk } from "../../../rig/discard-unsynced.ts";
import { withFrozenDisk } from "../../../rig/freeze-disk.ts";
import { initPid } from "../../../rig/power.ts";
import type { Machine } from "../../../rig/rig.ts";
import { mountPoint } from "../../setup.ts";
import type { Site } from "../../site.ts";
import { boot, cut, step } from "../replication.ts";
import { otherHost, type Step, type Turn } from "../step.ts";
import { awaitCommit, changePrimary, pause, psql, standbysOf } from "./common.ts";

/** The cluster notices a revert only to a state that is older than 20 s. */
const NOTICED_AGE_S = 23;

const imageOf = ({ rig }: Site, { name }: Machine) => `${rig.storage.directory}/${name}.img`;

/** Copies a machine's disk as a hypervisor does. */
async function takeSnapshot(turn: Turn) {
  const { site, choice, serial } = turn;
  const machine = choice.isTrue(0.4) ? site.database.primary() : otherHost(turn);
  const image = imageOf(site, machine);
  site.operator.note(`# take snapshot ${serial} of the disk of ${machine.name}`);

  await withFrozenDisk(machine, mountPoint(site.setup), () =>
    promisify(execFile)("cp", ["--sparse=always", image, `${image}.${serial}`]),
  );
  site.diskSnapshots.set(serial, { machine, takenMs: Date.now() });
}

async function revertDisk(turn: Turn, primary: Machine) {
  const { site, choice, serial } = turn;
  const { machine, takenMs } = site.diskSnapshots.get(serial)!;

  const revert = async () => {
    site.operator.note(`# revert the disk of ${machine.name} to snapshot ${serial}`);
    renameSync(`${imageOf(site, machine)}.${serial}`, imageOf(site, machine));
    await boot(site, machine);
  };

  if (machine === primary || choice.isTrue(0.3)) {
    await cut(site, machine);
    return revert();
  }

  await pause(site, Math.max(0, NOTICED_AGE_S - (Date.now() - takenMs) / 1000));

  // The other standby falls behind, so that only the primary keeps the last commits. The message overflows the socket's buffer.
  const other = standbysOf(site).find((host) => host !== machine)!;
  site.operator.note(`# stop the WAL receiver on ${other.name}`);
  await signalReceiver(other, "STOP");
  await psql(site, primary, "SELECT pg_logical_emit_message(true, 'soak', repeat('x', 12000000)) IS NULL");
  await awaitCommit(site);
  await Promise.all([cut(site, machine), cut(site, primary)]);
  await signalReceiver(other, "CONT");
  await revert();
  await awaitCommit(site, true);
  await boot(site, primary);
}

export const disks: readonly Step[] = [
  step("frozen-disk", async (turn, primary) => {
    const { site, choice } = turn;
    const [machine, directory] = [choice.isTrue(0.75) ? primary : otherHost(turn), mountPoint(site.setup)];
    const isReset = machine === primary && choice.isTrue(0.5);
    site.operator.note(`just rig exec ${machine.name} fsfreeze --freeze ${directory}`);

    await withFrozenDisk(machine, directory, async () => {
      await awaitCommit(site);
      if (machine !== primary) {
        await pause(site, choice.between(2, 8));
        await awaitCommit(site);
      }

      // Processes that wait for the disk cannot be killed before the thaw, and must not write after it.
      if (isReset) failDisk(machine.directory, initPid(machine.directory), directory);
    });

    site.operator.note(`just rig exec ${machine.name} fsfreeze --unfreeze ${directory}`);
    if (isReset) {
      await cut(site, machine);
      await boot(site, machine);
    } else if (machine !== primary) {
      await changePrimary(turn, { mayWait: true });
    }
  }),
  { ...step("reverted-disk", revertDisk), prepare: takeSnapshot },
];
