// What the services suffer when Flotilla itself fails, on one, two and three machines.
import { setTimeout as sleep } from "node:timers/promises";
import { type Machine, vanishTogether } from "../../rig/machine.ts";
import type { Bench } from "../bench.ts";
import { type Fault, isSelected, reboot } from "./faults.ts";
import { measureFault, type Outcome, reportOutcomes, retry, untilProtected } from "./outcome.ts";
import { gatherServices, machineOf, openSite, type Site } from "./site.ts";

/** Outlasts the standard lease and the failover delay of init's example. */
const OUTAGE_MS = 45_000;

/** A daemon that stops in order first extends the leases, to at most a minute. */
const STOP_MS = 90_000;
const LATE_KEYS_MS = 10_000;
const LATE_BOOT_MS = 65_000;

const KEYS = "/root/.ssh/authorized_keys";
const PROGRAM = "/opt/flotilla/current/dist/flotillad.js";
const KILL_DAEMON = ["systemctl", "kill", "--signal=KILL", "--kill-whom=main", "flotillad"];

const runOn = (machines: readonly Machine[], ...argv: string[]): Promise<string[]> =>
  Promise.all(machines.map((machine) => machine.exec(...argv)));

const othersThan = ({ cluster }: Site, victim: Machine): Machine[] =>
  cluster.rig.machines.filter((machine) => machine !== victim);

const stoppedDaemons: Fault = {
  kind: "stopped daemons",
  inject: async ({ members }) => {
    await runOn(members, "systemctl", "stop", "flotillad");
    await sleep(STOP_MS);
    await runOn(members, "systemctl", "start", "flotillad");
  },
};

const crashLoop: Fault = {
  kind: "crash loop",
  inject: async ({ members }) => {
    await runOn(members, "mv", PROGRAM, `${PROGRAM}.away`);
    await runOn(members, ...KILL_DAEMON);
    await sleep(OUTAGE_MS);
    await runOn(members, "mv", `${PROGRAM}.away`, PROGRAM);
  },
};

/** The machine with the data is the last to admit the leader again. */
const sshLockout: Fault = {
  kind: "SSH lockout",
  inject: async (site, victim) => {
    const others = othersThan(site, victim);
    await runOn([victim, ...others], "mv", KEYS, `${KEYS}.away`);

    // Open connections outlive their keys.
    await runOn(site.members, ...KILL_DAEMON);
    await sleep(OUTAGE_MS);
    await runOn(others, "mv", `${KEYS}.away`, KEYS);

    await retry(async () => {
      const { machines } = await site.cluster.client().machines();
      if (machines.some(({ name, status }) => name !== victim.name && status !== "ready")) {
        throw new Error("the leader does not log in again");
      }
    });

    await sleep(LATE_KEYS_MS);
    await victim.exec("mv", `${KEYS}.away`, KEYS);
  },
};

/** All machines lose power, and the one with the data boots last. */
const staggeredReturn: Fault = {
  kind: "staggered return",
  boots: "all",
  inject: async (site, victim) => {
    const others = othersThan(site, victim);
    await vanishTogether([victim, ...others]);
    await Promise.all(others.map((machine) => machine.boot()));
    if (others.length > 0) await sleep(LATE_BOOT_MS);
    await victim.boot();
  },
};

interface Scene extends Fault {
  /** The index of the machine that runs the services. By default, they stay with the data. */
  readonly home?: number;
}

const lossOfOther = (kind: string, home: number): Scene => ({
  kind,
  home,
  boots: "others",
  inject: async (site, survivor) => {
    const [other] = othersThan(site, survivor);
    await other.vanish();
    await sleep(OUTAGE_MS);
    await other.boot();
  },
});

const commonScenes = [stoppedDaemons, crashLoop, sshLockout, staggeredReturn];

/** By the number of machines. */
const scenes: ReadonlyMap<number, readonly Scene[]> = new Map([
  [1, [reboot, ...commonScenes]],
  [
    2,
    [
      lossOfOther("loss of the first machine", 1),
      lossOfOther("loss of the second machine", 0),
      ...commonScenes,
    ],
  ],
  [3, commonScenes],
]);

export const controlPlaneFaults: Bench = {
  runs: 1,
  needsMachines: true,
  measure: async (bed) => {
    for (const [machines, all] of scenes) {
      const selected = all.filter((scene) => isSelected(bed, machines, scene));
      if (selected.length === 0) continue;

      const site = await openSite(bed, ["app-redis", "store"], { machines, syncsEveryWrite: true });
      await untilProtected(site);

      for (const scene of selected) {
        const outcomes: Outcome[] = [];
        for (let run = 0; run < bed.runs; run++) {
          const home =
            scene.home === undefined ? machineOf(site, "store") : site.cluster.rig.machines[scene.home];
          await retry(() => gatherServices(site, home));
          await untilProtected(site);
          outcomes.push(await measureFault(site, scene, home));
        }

        reportOutcomes(bed.report, `${scene.kind} on ${machines}`, outcomes);
      }

      await site.close();
    }
  },
};
