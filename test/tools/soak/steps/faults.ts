// Unequal machines, power cuts and partitions.
import "../../../features.ts";
import { setTimeout as sleep } from "node:timers/promises";
import { poolDirectory } from "../../../../src/features/datasets/options/data.ts";
import type { BackupAnswer } from "../../../../src/features/datasets/routes/backup.ts";
import type { Machine } from "../../rig/rig.ts";
import { engines } from "../engines.ts";
import { awaitBackup, type Expectation, forecast, judge } from "../judge.ts";
import {
  DB,
  failoverSource,
  hasStateDirectory,
  isReplicated,
  MAX_LOSS_S,
  mountPoint,
  type Setup,
} from "../setup.ts";
import type { Site } from "../site.ts";
import { otherHost, type Step, type Turn, victim } from "./step.ts";

export async function repair(site: Site) {
  if (site.defect) await site.operator.on(site.defect.machine, "soak-defect", "remove", ...site.defect.args);
  site.defect = undefined;
}

/** Makes a machine unfit until the next defect or repair. Usually it is the target of the next failover. */
async function addDefect(turn: Turn, ...args: string[]) {
  const { site, choice } = turn;
  await repair(site);
  await awaitBackup(site);

  const [other, isAimed] = [otherHost(turn), choice.isTrue(0.8)];
  const machine = (isAimed && (await forecast(site)).target) || other;
  await site.operator.on(machine, "soak-defect", "add", ...args);
  site.defect = { machine, args };
}

async function wait({ operator }: Site, seconds: number) {
  operator.note(`sleep ${seconds.toFixed(1)}`);
  await sleep(seconds * 1000);
}

export const defects: readonly Step[] = [
  { name: "missing-program", run: (turn) => addDefect(turn, "program", turn.site.program) },
  // usermod refuses while a standby runs as that user.
  {
    name: "other-uid",
    fits: (setup) => !isReplicated(setup) && !setup.hasDynamicUser && !setup.isCompose,
    run: (turn) => addDefect(turn, "uid", engines[turn.site.setup.engine].user),
  },
  // After the loss of another machine, the applications would have one machine left, and the same ports.
  { name: "full-run", fits: ({ hasShop }) => !hasShop, run: (turn) => addDefect(turn, "full", "/run") },
  {
    name: "full-disk",
    weight: 3,
    // Without a pool, a StateDirectory= or a volume is on the root disk.
    fits: (setup) =>
      setup.data === "copied" && (setup.hasPool === true || !(hasStateDirectory(setup) || setup.isCompose)),
    run: async (turn) => {
      await addDefect(turn, "full", turn.site.isPooled ? poolDirectory : mountPoint(turn.site.setup));

      // Long enough for a replica on that disk to become older than the accepted loss.
      await wait(turn.site, MAX_LOSS_S + 5);
    },
  },
];

export const repairing: Step = { name: "repair", run: ({ site }) => repair(site) };

/** Whether the data and a fit machine exist without the primary. */
async function canFailOver({ setup, hosts, database, defect, operator, leaseS }: Site) {
  if (!hosts.some((host) => host !== database.primary() && host !== defect?.machine)) return false;
  if (isReplicated(setup)) return defect === undefined;
  if (setup.data !== "copied") return setup.data === "shared";

  const { code, stdout } = await operator.ask(
    "backup",
    "list",
    ...failoverSource(setup),
    "--json",
    "--timeout=20",
  );
  if (code !== 0) return false;

  const { snapshots, backup }: BackupAnswer = JSON.parse(stdout);

  // The margin covers the time until the cluster notices the fault.
  const isRecent = (time?: string | null) =>
    Date.now() - Date.parse(time ?? "") < (MAX_LOSS_S - leaseS - 8) * 1000;

  return isRecent(snapshots.at(-1)?.time) && isRecent(backup?.at);
}

export const afterFault = ({ data }: Setup): Expectation => ({
  consent: { kind: data === "copied" ? "failover" : "none" },
});

/** Takes a machine away with `cut`, and judges the services without it. */
async function judgeWithout({ site, choice }: Turn, absent: Machine, cut: () => unknown) {
  const isPrimary = absent === site.database.primary();
  const [isSettled, isRepaired] = [choice.isTrue(0.7), choice.isTrue(0.7)];
  if (isSettled && !site.defect) await awaitBackup(site);

  const [isPossible, ready] = isPrimary
    ? await Promise.all([canFailOver(site), forecast(site)])
    : [!isReplicated(site.setup) || !site.defect];

  if (ready) {
    site.operator.note(`flotillactl ready ${absent.name} --unit ${DB}  # survives: ${ready.survives}`);
  }

  await cut();

  // An alarmed operator repairs the standby, whose replica is outdated by now.
  if (isRepaired && !isPossible && site.defect?.machine !== absent) await repair(site);
  const consent = isPrimary ? afterFault(site.setup) : {};
  await judge(site, { ...consent, absent, mayWait: !isPossible, wasPromised: ready?.survives });
}

/** Operates a machine, and notes the equivalent command. */
function rig({ operator }: Site, verb: "partition" | "heal" | "kill" | "boot", machine: Machine) {
  operator.note(`just rig ${verb} ${machine.name}`);
  return machine[verb]();
}

export const outages: readonly Step[] = [
  {
    name: "power-cut",
    weight: 3,
    expectation: afterFault,
    run: async (turn) => {
      const [{ site }, machine] = [turn, victim(turn)];
      await judgeWithout(turn, machine, async () => {
        // Without the partition, the host's kernel would close the machine's connections in order.
        await rig(site, "partition", machine);
        await rig(site, "kill", machine);
      });

      await rig(site, "heal", machine);
      await rig(site, "boot", machine);
    },
  },
  {
    name: "partition",
    expectation: afterFault,
    run: async (turn) => {
      const [{ site }, machine] = [turn, victim(turn)];
      await judgeWithout(turn, machine, () => rig(site, "partition", machine));
      await rig(site, "heal", machine);
      await machine.waitUp();
    },
  },
];

export const blip: Step = {
  name: "blip",
  expectation: afterFault,
  run: async (turn) => {
    const [{ site, choice }, machine] = [turn, victim(turn)];
    await rig(site, "partition", machine);
    await wait(site, choice.between(0.5, site.leaseS + 4));
    await rig(site, "heal", machine);

    // A failover may begin just after the network has returned.
    await wait(site, 5);
  },
};
