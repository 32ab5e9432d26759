// Interruptions that the database must outlast: under FailoverDelay=, and during a maintenance.
import { setTimeout as sleep } from "node:timers/promises";
import { startOf } from "../../../e2e/fixtures/scene.ts";
import { change, databaseFile } from "../directory.ts";
import { unitOn } from "../judge.ts";
import { persisting } from "../persisting.ts";
import { DB, hasUnitFile } from "../setup.ts";
import type { Site } from "../site.ts";
import type { Step, Turn } from "./step.ts";

/** Cuts off the database's machine or all machines, for longer than the lease. */
async function outlast({ site, choice }: Turn, promise: string) {
  const { operator, database, rig } = site;
  const machines = choice.isTrue(0.5) ? [database.primary()] : rig.machines;
  const seconds = site.leaseS + choice.between(0, 9);
  await awaitWrites(site);

  const home = database.primary();
  const unit = await unitOn(site, home);
  const before = await startOf(home, unit);
  operator.note(`# partition ${machines.map(({ name }) => name).join(" ")} for ${seconds.toFixed(1)} s`);
  for (const machine of machines) machine.unplug();
  await sleep(seconds * 1000);
  for (const machine of machines) machine.plug();

  await persisting(site.patienceS, async () => {
    const { stdout } = await operator.ask("cluster", "status", "--json");
    return stdout && JSON.parse(stdout).machines.good === rig.machines.length ? undefined : "not ready";
  });

  if ((await startOf(home, unit)) !== before) {
    site.report("false_reports", `${DB} was interrupted in spite of ${promise}`);
  }
}

async function awaitWrites({ database, patienceS }: Site) {
  const since = Date.now();
  await persisting(patienceS, async () => (database.hasWrittenSince(since) ? undefined : "no writes"));
}

export const interruptions: readonly Step[] = [
  {
    name: "failover-delay",
    fits: hasUnitFile,
    run: async (turn) => {
      const { site } = turn;
      site.operator.local("sed", "-i", "/^\\[X-Flotilla\\]/a FailoverDelay=1min", databaseFile(site));

      if (await change(site, "start", "--replace", databaseFile(site))) {
        await outlast(turn, "FailoverDelay=1min");
      }

      // The judge of the other steps expects fast failovers.
      site.operator.local("sed", "-i", "/^FailoverDelay=/d", databaseFile(site));
      await change(site, "start", "--replace", databaseFile(site));
    },
  },
  {
    name: "maintenance-window",
    run: async (turn) => {
      const { operator } = turn.site;
      if (await operator.attempt("maintenance", "on", "--for=10min")) await outlast(turn, "the maintenance");
      await operator.expect("maintenance", "off");
    },
  },
];
