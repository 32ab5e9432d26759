// What a lack of memory costs the neighbours. Three members and a plain machine have their own kernels and 1 GB each. The plain
// machine gets the same leak at the same time.
import { setTimeout as sleep } from "node:timers/promises";
import type { Machine } from "../../rig/machine.ts";
import { type Fault, isSelected } from "../availability/faults.ts";
import { measureFault, retry, untilProtected, untilWriting } from "../availability/outcome.ts";
import { machineOf, openSite, type Site } from "../availability/site.ts";
import type { Bed, Bench } from "../bench.ts";
import { addSwap, fillCommand, installLeak, leakCommand } from "./leak.ts";

interface Scene extends Fault {
  /** Prepares the machines, and is not measured. */
  before?(site: Site): Promise<unknown>;
  after?(site: Site): Promise<unknown>;
}

const FAST_S = 30;
const SLOW_S = 75;

/** Without earlyoom, the leak has to fill the machine completely. */
const UNPROTECTED_S = 130;
const SLOW_KILOBYTES_PER_S = 1024;

/** A slow leak becomes slow before earlyoom acts. */
const SLOW_MARGIN_MB = 140;
const UNPROTECTED_MARGIN_MB = 90;

/** The plain machine acts only when nothing is left, and must get there in the same time. */
const PLAIN_MARGIN_MB = 40;

/** The host caches the machines' disks, so reads are limited. A small cloud disk allows 500 to 3,000 a second. */
const READS_PER_S = 500;
const SWAP_MB = 300;
const FULL_MB = 420;
const FULL_S = 45;

const everyMachine = ({ members, plain }: Site): Machine[] => [...members, plain!];
const othersThan = ({ members }: Site, victim: Machine): Machine[] => members.filter((one) => one !== victim);

/** Starts a unit on this machine. Unless it is pinned, it can fail over. */
async function startOn(site: Site, machine: Machine, command: string, isPinned: boolean): Promise<string> {
  const name = `leak-${machine.name}.service`;
  const pin = isPinned ? `[X-Fleet]\nMachineID=${machine.machineId}\n` : "";
  site.write(name, `[Service]\nExecStart=${command}\nRestart=on-failure\nRestartSec=2\n${pin}`);

  await retry(() => site.flotillactl(isPinned ? "start" : "load", "--no-block", `./${name}`));
  if (!isPinned) {
    await retry(() => site.flotillactl("move", name, machine.name));
    await site.flotillactl("start", name);
  }

  return name;
}

const startOnPlain = ({ plain }: Site, name: string, command: string): Promise<string> =>
  plain!.exec(
    ...["systemd-run", "--collect", `--unit=leak-${name}`, "-pRestart=on-failure", "-pRestartSec=2"],
    ...command.split(" "),
  );

async function removeLeaks(site: Site, names: readonly string[]): Promise<void> {
  await Promise.all([
    retry(() => site.plain!.exec("systemctl", "stop", "leak-*")),
    retry(() => site.flotillactl("destroy", ...names)),
  ]);
}

/** Counts the kills by earlyoom and by the kernel. The journal forgets earlier boots. */
async function countKills(machine: Machine, sinceMs: number): Promise<number> {
  const options = ["-ocat", `--since=@${Math.floor(sinceMs / 1000)}`];
  const journal = await retry(() =>
    machine.exec("journalctl", ...options, "_TRANSPORT=kernel", "+", "_COMM=earlyoom"),
  );
  return journal.split("\n").filter((line) => /^sending SIGKILL|Killed process/.test(line)).length;
}

/** Without a margin, the leak is fast. */
const leak = (kind: string, on: "one" | "two", seconds: number, marginMb?: number): Scene => ({
  kind,
  inject: async (site, database) => {
    const rate = marginMb === undefined ? 0 : SLOW_KILOBYTES_PER_S;
    const command = leakCommand(rate, marginMb ?? 0);
    const machines = on === "one" ? [database] : othersThan(site, database);
    const names = await Promise.all(machines.map((machine) => startOn(site, machine, command, true)));

    await startOnPlain(site, "one", leakCommand(rate, PLAIN_MARGIN_MB));

    await sleep(seconds * 1000);
    await removeLeaks(site, names);
  },
});

/** Every machine has a unit that does not declare its memory, and the machine of one loses its power. */
function failoverIntoFullMachines(): Scene {
  const command = fillCommand(FULL_MB);
  const names: string[] = [];

  return {
    kind: "failover into full machines",
    boots: "others",
    before: async (site) => {
      for (const machine of site.members) {
        names.push(await startOn(site, machine, command, false));
      }

      await startOnPlain(site, "own", command);
      await sleep(15_000);

      const verdict = await site.flotillactl("ready").catch(({ stdout }) => stdout);
      site.say(`ready: ${verdict}`);
    },
    inject: async (site, database) => {
      const [lost] = othersThan(site, database);
      await lost.vanish();
      await startOnPlain(site, "second", command);

      await sleep(FULL_S * 1000);
      await removeLeaks(site, names.splice(0));
      await untilWriting(site);
      await lost.boot();
    },
  };
}

const onMembers = (site: Site, ...argv: string[]): Promise<unknown> =>
  Promise.all(site.members.map((machine) => retry(() => machine.exec(...argv))));

const scenes: readonly Scene[] = [
  leak("fast leak on one machine", "one", FAST_S),
  leak("slow leak on one machine", "one", SLOW_S, SLOW_MARGIN_MB),
  leak("slow leak on two machines", "two", SLOW_S, SLOW_MARGIN_MB),
  {
    ...leak("leak with swap on two machines", "two", SLOW_S, SLOW_MARGIN_MB),
    before: (site) => Promise.all(everyMachine(site).map((machine) => addSwap(machine, SWAP_MB))),
    after: (site) => Promise.all(everyMachine(site).map((machine) => machine.exec("swapoff", "--all"))),
  },
  failoverIntoFullMachines(),
  // An upgraded cluster has only the protection of Flotilla's own programs.
  {
    ...leak("leak without earlyoom on two machines", "two", UNPROTECTED_S, UNPROTECTED_MARGIN_MB),
    before: (site) => onMembers(site, "systemctl", "disable", "--now", "earlyoom"),
  },
];

async function play({ report, say }: Bed, site: Site, scene: Scene): Promise<void> {
  await untilProtected(site);
  await scene.before?.(site);

  const database = machineOf(site, "store");
  const boots = site.members.map((machine) => machine.bootId());
  const beganMs = Date.now();
  const { costs, reboots } = await measureFault(site, scene, database);

  const pauseOn = (machine: Machine): number => site.controls.get(machine)!.longestPauseMs(beganMs) / 1000;

  const hasStayedOn = (machine: Machine, index: number): boolean =>
    scene.boots === undefined || machine.bootId() === boots[index];

  const figures = {
    "store, longest pause": site.services.get("store")!.longestPauseMs(beganMs) / 1000,
    "control, longest pause": Math.max(...site.members.filter(hasStayedOn).map(pauseOn)),
    "plain machine, longest pause": pauseOn(site.plain!),
  };

  for (const [name, seconds] of Object.entries(figures)) {
    report(`${scene.kind}: ${name}`, "s", [seconds]);
  }

  report(`${scene.kind}: store, restarts`, "", [costs["store"].restarts]);
  report(`${scene.kind}: store, lost writes`, "", [costs["store"].lost]);
  report(`${scene.kind}: reboots`, "", [reboots]);

  const kills = await Promise.all(everyMachine(site).map((machine) => countKills(machine, beganMs)));
  say(`${JSON.stringify(figures)}; kills by machine: ${kills.join(", ")}`);

  await scene.after?.(site);
}

async function prepareMachine(machine: Machine): Promise<void> {
  await machine.exec("systemctl", "set-property", "system.slice", `IOReadIOPSMax=/dev/ubda ${READS_PER_S}`);
  await installLeak(machine);
}

export const memoryFaults: Bench = {
  runs: 1,
  needsMachines: true,
  measure: async (bed) => {
    const selected = scenes.filter((scene) => isSelected(bed, 3, scene));
    if (selected.length === 0) {
      return;
    }

    const site = await openSite(bed, ["store"], { machines: 3, syncsEveryWrite: true, hasOwnKernels: true });
    await Promise.all(everyMachine(site).map(prepareMachine));

    for (const scene of selected) {
      await play(bed, site, scene);
    }

    await site.close();
  },
};
