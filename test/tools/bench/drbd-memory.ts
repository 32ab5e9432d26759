// DRBD's manual warns of deadlocks on loop devices. Two machines on Debian's kernel, each the other's secondary, write in bulk
// for 40 s with 30 MB of memory available. Results arrive on the console, which does not depend on the network.

import { readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { tryCommand } from "../rig/command.ts";
import { installPackages } from "../rig/install.ts";
import { type Machine, openRig } from "../rig/rig.ts";
import type { Bed, Bench } from "./bench.ts";

/** `control` has the same disk and network traffic without DRBD. `reserve` raises vm.min_free_kbytes. */
const cases = ["loop", "raw", "control", "wireguard", "wireguard-reserve"];
const LOAD_LIMIT_MS = 100_000;
const RESULT = /result (\d+) (\d+) ([\d.]+) end/;

const FAULTS = {
  "hung tasks and lockups": /blocked for more than|soft lockup/g,
  "kernel panics": /Kernel panic/g,
  "OOM kills": /Out of memory: Killed/g,
  "failed allocations": /page allocation failure/g,
  "DRBD disconnections": /conn\( Connected ->/g,
};

const script = readFileSync(new URL("./drbd-memory.sh", import.meta.url), "utf8");

interface Sample {
  readonly console: string;
  readonly lostPings: number;
}

async function load(machine: Machine, argv: readonly string[]): Promise<Sample> {
  const read = (): string => readFileSync(`${machine.directory}/console.log`, "utf8");
  const offset = read().length;
  await machine.exec("systemd-run", "--expand-environment=no", "--description=load", ...argv);

  const deadline = performance.now() + LOAD_LIMIT_MS;
  let lostPings = 0;
  while (!RESULT.test(read().slice(offset)) && machine.isRunning() && performance.now() < deadline) {
    if (tryCommand("ping", ["-nc1", "-W1", machine.address]).status !== 0) lostPings++;
    await sleep(500);
  }

  return { console: read().slice(offset), lostPings };
}

async function measure(name: string, { runs, report, say }: Bed): Promise<void> {
  await installPackages(say, [{ name: "iputils-ping", provides: "ping" }]);

  const { machines, down } = await openRig({
    ...{ name: "drbd-memory", machines: 2, releases: ["trixie"], kernels: ["debian", "debian"], say },
    // The worst case: on larger machines, transparent huge pages raise the kernel's memory reserve.
    qemu: [{ memoryMb: 512 }, { memoryMb: 512 }],
    packages: ["drbd-utils", "xfsprogs", "wireguard-tools", "fdisk"],
  });

  const step = (verb: string, index: number): string[] => [
    ...["bash", "-c", script, "drbd-memory", verb, name],
    ...[machines[index]!.address, machines[1 - index]!.address],
  ];

  await Promise.all(machines.map((machine, index) => machine.exec(...step("prepare", index))));
  say(`vm.min_free_kbytes is ${(await machines[0]!.exec("sysctl", "-n", "vm.min_free_kbytes")).trim()}`);

  const samples: Sample[] = [];
  const isFinished = (sample: Sample): boolean => RESULT.test(sample.console);
  for (let run = 0; run < runs && samples.every(isFinished); run++) {
    samples.push(
      ...(await Promise.all(machines.map((machine, index) => load(machine, step("load", index))))),
    );
  }

  await down();

  for (const sample of samples) say(sample.console.trimEnd());

  const column = (index: number): number[] =>
    samples.filter(isFinished).map((sample) => Number(RESULT.exec(sample.console)![index]));

  report(`${name}: available memory`, "MB", column(1));
  report(`${name}: written`, "MB", column(2));
  report(`${name}: longest fsync stall`, "s", column(3));

  const count = (what: string, of: (sample: Sample) => number): void =>
    report(`${name}: ${what}`, "count", samples.map(of));

  count("unfinished", (sample) => Number(!isFinished(sample)));
  count("lost pings", (sample) => sample.lostPings);

  for (const [fault, pattern] of Object.entries(FAULTS)) {
    count(fault, (sample) => sample.console.match(pattern)?.length ?? 0);
  }
}

export const drbdMemory: Readonly<Record<string, Bench>> = Object.fromEntries(
  cases.map((name) => [
    `drbd-memory-${name}`,
    { runs: 3, needsMachines: true, measure: (bed: Bed) => measure(name, bed) },
  ]),
);
