import { rmSync } from "node:fs";
import { initPid } from "../rig/power.ts";
import { signal, waitUntil } from "../rig/process.ts";
import type { Machine } from "../rig/rig.ts";
import { FILLER, LOOPS, NAS_HIDDEN, type Site } from "./site.ts";

const UNDO_MS_MAX = 60_000;

/** Where a command fails, there was nothing to undo. Newer versions of `umount -R` would take the shared directory itself, too. */
const UNDO = `
for kill in /sys/fs/cgroup/system.slice/chaos-bomb.service/cgroup.kill \\
  /sys/fs/cgroup/unified/system.slice/chaos-bomb.service/cgroup.kill; do [ -e $kill ] && echo 1 >$kill; done
pkill -CONT -x sshd
systemctl kill --signal=CONT flotillad 'flotilla-guard@*'
systemctl stop chaos-bomb chaos-busy ${LOOPS}
while [ -e ${NAS_HIDDEN} ]; do umount -l /srv/nas/chaos /srv/nas/backups; umount -l /srv/nas || break; done
rm -f ${FILLER}
true`;

/** A guard may just be rebooting the machine: then its network is not there for a moment. */
async function inNetwork(machine: Machine, work: () => void): Promise<void> {
  const isDone = () => {
    try {
      work();
      return true;
    } catch {
      return false;
    }
  };

  await waitUntil(UNDO_MS_MAX, `${machine.name} is back in the network`, isDone);
}

const heal = (machine: Machine): Promise<void> => inNetwork(machine, () => machine.heal());

/** Undoes on the machine whatever any fault may have left; nothing of it harms where nothing was left. */
async function repairMachine(machine: Machine, onBoot: () => void): Promise<void> {
  await heal(machine);
  if (!machine.isRunning()) {
    onBoot();
    return machine.boot();
  }

  machine.thaw();
  signal(initPid(machine.directory), "SIGCONT");
  await inNetwork(machine, () => machine.plug());

  // A guard may just be rebooting it: then there is nothing yet to run this in, and its port is only coming.
  const isUndone = async () => {
    if (initPid(machine.directory) === undefined) return false;

    return machine.exec("timeout", "10", "sh", "-c", UNDO).then(
      () => true,
      () => false,
    );
  };

  await waitUntil(UNDO_MS_MAX, `${machine.name} is repaired`, isUndone);
  await heal(machine);
}

export async function repair(site: Site, onBoot: () => void): Promise<void> {
  rmSync(`${site.shared}/deaf`, { force: true });
  await Promise.all(site.rig.machines.map((machine) => repairMachine(machine, onBoot)));
}

/** The last resort, so that one failure does not end a long run: everything is switched off and on. */
export async function restart(site: Site): Promise<void> {
  for (const machine of site.rig.machines) await machine.kill();
  for (const machine of site.rig.machines) machine.heal();
  await Promise.all(site.rig.machines.map((machine) => machine.boot()));
}
