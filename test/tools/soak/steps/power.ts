// Power cuts during and just after each operation that writes.
import { setTimeout as sleep } from "node:timers/promises";
import { sqlOn } from "../../../e2e/fixtures/replica-set.ts";
import { type Machine, vanishTogether } from "../../rig/machine.ts";
import { plantSyncWitness } from "../../rig/sync-witness.ts";
import { watchProcess } from "../../rig/watch-process.ts";
import { apply, change } from "../directory.ts";
import { awaitBackup, awaitStandbys, forecast, judge, Stuck } from "../judge.ts";
import { persisting } from "../persisting.ts";
import { DB, failoverSource, hasStore, isReplicated, type Setup } from "../setup.ts";
import type { Site } from "../site.ts";
import { addPool, canImport, claimPooled } from "./datasets.ts";
import { afterFault, repair } from "./faults.ts";
import { claimVersion } from "./maintenance.ts";
import { boot, cut, wipe } from "./replication.ts";
import { otherHost, type Step, type Turn } from "./step.ts";

interface Attempt {
  /** Returns whether the operation succeeded. The operator repeats it until it does. */
  readonly run: () => Promise<boolean>;
  /** The machine that loses power; all by default. */
  readonly victim?: Machine | undefined;
  /** Reads the result, once the machines are back and the operation has succeeded. */
  readonly check?: () => Promise<unknown>;
}

interface Operation {
  readonly name: string;
  readonly weight?: number;
  readonly fits: (setup: Setup) => boolean;
  /** The command line of the process that writes. */
  readonly writer: RegExp;
  /** Returns undefined if there is nothing to do. */
  readonly prepare: (turn: Turn) => Promise<Attempt | undefined>;
}

export const MISSED = "# the operation ended before its writer was seen";
const WRITER_RUN_MS_MAX = 1_500;

const isCopied = ({ data }: Setup): boolean => data === "copied";

/** After the loss of all machines, Gluster and DRBD take longer than the judge waits. */
const startsQuickly = ({ storage }: Setup): boolean => storage !== "gluster" && storage !== "drbd";

const bootstrap = ({ operator }: Site, ...flags: string[]): Promise<boolean> =>
  operator.attempt("bootstrap", "cluster.toml", "--yes", ...flags);

async function insist(site: Site, failure: string, attempt: () => Promise<boolean>): Promise<void> {
  if (await persisting(2 * site.patienceS, async () => ((await attempt()) ? undefined : failure))) {
    throw new Stuck(failure);
  }
}

export async function cutTogether({ operator }: Site, machines: readonly Machine[]): Promise<void> {
  operator.note(`just rig kill ${machines.map(({ name }) => name).join(" ")}`);
  await vanishTogether(machines);
}

/** Later snapshots build on what the standby had at its power cut, so the damage shows only in a failover. */
async function failOver(site: Site): Promise<void> {
  await judge(site, afterFault(site.setup));
  let backupBeganMs = 0;
  await insist(site, `${DB} does not become ready for a failover`, async () => {
    backupBeganMs = Date.now();
    await awaitBackup(site);
    return (await forecast(site)).survives;
  });

  const absent = site.database.primary();
  await cut(site, absent);
  await judge(site, { absent, wasPromised: true, consent: { kind: "restore", backupBeganMs } });
  await boot(site, absent);
}

/** The cluster rebuilds an instance by itself. The instance then becomes the primary, so that the judge reads its data. */
const rebuilding = (site: Site, victim: Machine): Attempt => ({
  victim,
  // The primary and the cluster may still count the instance's former connection.
  run: async () => {
    const isStreaming = async (): Promise<boolean> =>
      (await sqlOn(victim, "SELECT status FROM pg_stat_wal_receiver").catch(String)) === "streaming";

    await insist(site, `the instance on ${victim.name} is not rebuilt`, isStreaming);
    return true;
  },
  check: () =>
    insist(site, `${victim.name} cannot become the primary`, () =>
      change(site, "switchover", DB, victim.name),
    ),
});

const operations: readonly Operation[] = [
  {
    name: "upgrade",
    fits: startsQuickly,
    writer: /^tar -x/,
    prepare: async ({ site, serial }) => {
      const version = `99.0.${serial}`;
      site.operator.installVersion(version);
      return { run: () => bootstrap(site), check: () => claimVersion(site, version) };
    },
  },
  {
    name: "rotation",
    fits: startsQuickly,
    // The first member begins to use its new keys.
    writer: /^systemctl .*restart .*flotillad/,
    prepare: async ({ site }) => ({ run: () => bootstrap(site, "--rotate", "all") }),
  },
  {
    name: "snapshot",
    weight: 3,
    fits: (setup) => isCopied(setup) && !hasStore(setup),
    writer: /^\S*restic (.* )?backup |^btrfs .*receive /,
    prepare: async ({ site }) => ({
      victim: (await forecast(site)).target,
      run: () => change(site, "backup", "run", ...failoverSource(site.setup)),
      check: () => failOver(site),
    }),
  },
  {
    name: "move",
    fits: isCopied,
    writer: /^\S*restic (.* )?restore |^btrfs .*receive /,
    prepare: async (turn) => {
      const [{ site }, victim] = [turn, otherHost(turn)];
      const consent = { kind: "restore", backupBeganMs: Date.now() } as const;
      return {
        victim,
        run: async () => site.database.primary() === victim || (await change(site, "move", DB, victim.name)),
        check: () => judge(site, { consent }),
      };
    },
  },
  {
    name: "restore",
    fits: isCopied,
    writer: /^\S*restic (.* )?restore |^btrfs .*snapshot (?!-r)/,
    prepare: async ({ site }) => {
      const consent = { kind: "restore", backupBeganMs: Date.now() } as const;
      await awaitBackup(site);
      await sleep(1_000);

      return {
        victim: site.database.primary(),
        run: () => change(site, "backup", "restore", ...failoverSource(site.setup), "--yes"),
        check: async () => {
          // A restore that failed has left the service stopped.
          await apply(site);
          if ((await judge(site, { consent })).length === 0) {
            site.report(
              "false_reports",
              "backup restore succeeded, but the writes after the snapshot are still there",
            );
          }
        },
      };
    },
  },
  {
    name: "import",
    fits: canImport,
    writer: /^cp .*import/,
    prepare: async ({ site }) => {
      if (site.isPooled) return undefined;

      await addPool(site);
      return {
        victim: site.database.primary(),
        run: () => site.operator.attempt("data", "import", DB, "--yes"),
        check: async () => {
          await judge(site, afterFault(site.setup));
          await claimPooled(site);
        },
      };
    },
  },
  {
    name: "clone",
    weight: 2,
    fits: isReplicated,
    writer: /^\S*pg_basebackup -d/,
    prepare: async (turn) => {
      const standby = otherHost(turn);
      await wipe(turn.site, standby, "db-data*");
      return rebuilding(turn.site, standby);
    },
  },
  {
    name: "rewind",
    weight: 2,
    fits: isReplicated,
    writer: /^\S*pg_rewind /,
    prepare: async ({ site }) => {
      const primary = site.database.primary();
      primary.partition();
      site.operator.note(`just rig partition ${primary.name}`);

      await sqlOn(
        primary,
        "SET synchronous_commit = local",
        "DROP TABLE IF EXISTS diverged; CREATE TABLE diverged ()",
      ).catch((error) => site.operator.note(`# the lease ended first: ${error}`));

      await judge(site, { absent: primary });
      primary.heal();
      return rebuilding(site, primary);
    },
  },
];

async function interrupt(turn: Turn, { name, writer, prepare }: Operation, isDuring: boolean): Promise<void> {
  const { site, choice } = turn;
  const { rig, operator } = site;
  await repair(site);
  await awaitStandbys(site);
  await awaitBackup(site);

  const attempt = await prepare(turn);
  if (!attempt) return;

  const wasFlushed = plantSyncWitness(rig);

  const finish = (): Promise<boolean> =>
    insist(site, `the ${name} fails on fit machines`, attempt.run).then(() => true);

  const running = isDuring ? attempt.run() : finish();
  if (!isDuring) {
    await running;
  } else if (!(await watchProcess(rig.machines, writer, choice.between(0, WRITER_RUN_MS_MAX), running))) {
    operator.note(MISSED);
  }

  const victims = attempt.victim ? [attempt.victim] : rig.machines;
  await cutTogether(site, victims);
  if (wasFlushed()) operator.note("# the host flushed all disks during the operation, so the cut lost less");
  await Promise.all(victims.map((machine) => boot(site, machine)));
  if (!(await running)) await finish();
  await attempt.check?.();
}

export const powerCuts: readonly Step[] = [
  {
    name: "all-power-cut",
    weight: 3,
    fits: startsQuickly,
    expectation: afterFault,
    run: async ({ site, choice }) => {
      await repair(site);
      await awaitStandbys(site);
      await cutTogether(site, site.hosts);

      await Promise.all(
        site.hosts.map((machine) => sleep(choice.between(0, 4_000)).then(() => boot(site, machine))),
      );
    },
  },
  {
    name: "late-machine",
    weight: 2,
    fits: isCopied,
    // The newest data return last, after a failover has become possible. No write may be lost.
    run: async ({ site, choice }) => {
      await repair(site);
      await awaitBackup(site);
      await sleep(1_000);

      const late = site.database.primary();
      await cutTogether(site, site.hosts);
      await Promise.all(site.hosts.filter((host) => host !== late).map((host) => boot(site, host)));
      await sleep((site.leaseS + choice.between(15, 45)) * 1000);
      await boot(site, late);
    },
  },
  ...operations.flatMap((operation) =>
    ["during", "after"].map(
      (when): Step => ({
        name: `cut-${when}-${operation.name}`,
        weight: operation.weight ?? 1,
        fits: operation.fits,
        expectation: afterFault,
        run: (turn) => interrupt(turn, operation, when === "during"),
      }),
    ),
  ),
];
