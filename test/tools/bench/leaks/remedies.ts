// Compares the ways to end a leak, on Debian's kernel and without Flotilla. One machine has swap, and the other has none.
import { setTimeout as sleep } from "node:timers/promises";
import { type Machine, openRig } from "../../rig/rig.ts";
import { retry } from "../availability/outcome.ts";
import { redis, startWriter, type Writer } from "../availability/writer.ts";
import type { Bed, Bench } from "../bench.ts";
import { addSwap, installLeak, leakCommand, writeFile } from "./leak.ts";

interface Remedy {
  readonly name: string;
  /** The free memory at which a slow leak becomes slow: some way before the remedy acts. */
  readonly marginMb: number;
  readonly start: string;
  readonly stop: string;
}

const SET_SLICE = "systemctl set-property --runtime system.slice";

const remedies: readonly Remedy[] = [
  {
    name: "earlyoom",
    marginMb: 48,
    start: "systemd-run --unit=remedy --nice=-20 earlyoom -r 0 -m 12,12 -s 10,10",
    stop: "systemctl stop remedy",
  },
  {
    name: "systemd-oomd",
    marginMb: 25,
    start: `systemctl start systemd-oomd; ${SET_SLICE} ManagedOOMSwap=kill ManagedOOMMemoryPressure=kill ManagedOOMMemoryPressureLimit=20%`,
    stop: `systemctl stop systemd-oomd.socket systemd-oomd; ${SET_SLICE} ManagedOOMSwap=auto ManagedOOMMemoryPressure=auto`,
  },
  {
    name: "common MemoryMax=",
    marginMb: 90,
    start: `${SET_SLICE} MemoryMax=170M`,
    stop: `${SET_SLICE} MemoryMax=infinity`,
  },
  { name: "none", marginMb: 25, start: "true", stop: "true" },
];

const PORT = 6390;
const LEAK_LIMIT_MS = 75_000;

/** The emulator needs more than a minute to fill 1 GB. A machine's last megabytes behave alike at any size. */
const MEMORY_MB = 320;
const SWAP_MB = 64;

/** A cloud disk allows about 3,000 reads a second, and the emulated processor is about ten times slower than a real one. */
const READS_PER_S = 300;

async function prepare(machine: Machine): Promise<void> {
  await installLeak(machine);
  await writeFile(machine, "/etc/systemd/oomd.conf", "[OOM]\nDefaultMemoryPressureDurationSec=2s");
  await machine.exec("systemctl", "stop", "earlyoom", "systemd-oomd.socket", "systemd-oomd");
  await machine.exec("sh", "-c", `${SET_SLICE} 'IOReadIOPSMax=/dev/nvme0n1 ${READS_PER_S}'`);

  const server = `redis-server --protected-mode no --appendonly yes --appendfsync always --dir /var/tmp --port ${PORT}`;
  await machine.exec("systemd-run", "--unit=control", "--property=Restart=always", ...server.split(" "));
}

/** Lets a leak run until something ends it, and reports what that cost the database beside it. */
async function play(bed: Bed, machine: Machine, control: Writer, title: string, leak: string): Promise<void> {
  const beganMs = Date.now();
  const unit = ["--unit=leak", "--collect", `--property=RuntimeMaxSec=${LEAK_LIMIT_MS}ms`];
  await retry(() => machine.exec("systemd-run", ...unit, ...leak.split(" ")));

  // Logins would compete for the memory, so the machine is asked rarely.
  const isOver = () =>
    machine.exec("sh", "-c", "! test -d /sys/fs/cgroup/system.slice/leak.service").then(
      () => true,
      () => false,
    );

  do {
    await sleep(4_000);
  } while (!(await isOver()));

  const { restarts } = await retry(control.audit);
  const pauseS = control.longestPauseMs(beganMs) / 1000;
  const journal = await machine.exec("journalctl", `--since=@${Math.floor(beganMs / 1000)}`, "-ocat");
  const ending = journal.split("\n").filter((line) => /Killed|SIGKILL|leak.service: Failed/.test(line));

  bed.say(`${title}: ${(Date.now() - beganMs) / 1000} s, paused ${pauseS} s; ${ending.join("; ")}`);
  bed.report(`${title}: longest pause`, "s", [pauseS]);
  bed.report(`${title}: restarts of the database`, "", [restarts]);
}

export const leakRemedies: Bench = {
  runs: 1,
  needsMachines: true,
  measure: async (bed) => {
    const rig = await openRig({
      name: `bench-${process.pid}`,
      machines: 2,
      kernels: ["debian", "debian"],
      qemu: [{ memoryMb: MEMORY_MB }, { memoryMb: MEMORY_MB }],
      releases: ["trixie"],
      packages: ["earlyoom", "systemd-oomd"],
      say: bed.say,
    });

    await addSwap(rig.machines[1], SWAP_MB);

    const compare = async (machine: Machine, swap: string): Promise<void> => {
      await prepare(machine);
      const control = startWriter([machine.address], redis(PORT));
      await retry(control.audit);

      for (const { name, marginMb, start, stop } of remedies) {
        await machine.exec("sh", "-ec", start);
        await play(bed, machine, control, `${name}, ${swap}, fast leak`, leakCommand(0, 0));
        await play(bed, machine, control, `${name}, ${swap}, slow leak`, leakCommand(1024, marginMb));
        await machine.exec("sh", "-ec", stop);
      }

      control.stop();
    };

    await Promise.all([compare(rig.machines[0], "no swap"), compare(rig.machines[1], "swap")]);
    await rig.down();
  },
};
