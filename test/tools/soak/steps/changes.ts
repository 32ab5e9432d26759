// Correct commands that change definitions.

import { setTimeout as sleep } from "node:timers/promises";
import { askReplica, lastTickMs, type Replica } from "../clients.ts";
import {
  apply,
  change,
  databaseUnits,
  renderDatabase,
  replacement,
  setReplicas,
  setWebVariable,
} from "../directory.ts";
import { askReplicas, awaitBackup, claim, judge } from "../judge.ts";
import { DB, databaseOf } from "../setup.ts";
import type { Site } from "../site.ts";
import { repair } from "./faults.ts";
import type { Step } from "./step.ts";

const claimVersion = (site: Site, command: string, version: number) =>
  claim(site, command, async () => {
    const running = await site.database.version();
    return running === version ? undefined : `${DB} runs version ${running} instead of ${version}`;
  });

export const claimReplicas = (
  site: Site,
  command: string,
  isRight: (replica: Replica, index: number) => boolean,
) =>
  claim(site, command, async () => {
    const replicas = await askReplicas(site);
    const wrong = replicas.findIndex((replica, index) => !replica || !isRight(replica, index));
    return wrong < 0
      ? undefined
      : `web@${wrong + 1}.service answers ${JSON.stringify(replicas[wrong]) ?? "nothing"}`;
  });

async function claimStopped(site: Site, command: string) {
  const since = Date.now();
  await sleep(1_000);

  if (site.database.hasWrittenSince(since)) {
    site.report("false_reports", `${command} exited with status 0, but ${DB} still accepts writes`);
  }
}

async function replaceDatabase(site: Site, version: number) {
  await renderDatabase(site, version);
  const isDone = await change(site, ...replacement(site));
  if (isDone) await claimVersion(site, replacement(site).slice(0, 2).join(" "), version);
  return isDone;
}

async function releaseWeb(site: Site, version: number) {
  setWebVariable(site, "VERSION", version);
  const isDone = await apply(site);
  if (isDone) await claimReplicas(site, "apply", (each) => each.version === version && each.isMigrated);
  return isDone;
}

/** Takes the database down with `verb`, and applies the unchanged directory. */
const downAndUp = (verb: string, weight: number): Step => ({
  name: verb,
  weight,
  run: async ({ site }) => {
    if (await change(site, verb, ...databaseUnits(site))) await claimStopped(site, verb);
    const { stderr } = await site.operator.type(["apply", "units", `--timeout=${site.patienceS}`]);

    // A new project needs its image on every eligible machine, and the refusal names the one to repair.
    if (!site.defect || !stderr.includes(`cannot be stored on machine ${site.defect.machine.name} `)) return;
    await repair(site);
    await apply(site);
  },
});

export const changes: readonly Step[] = [
  {
    name: "rollback-with-data",
    weight: 2,
    fits: ({ data }) => data === "copied",
    run: async ({ site, serial, choice }) => {
      await repair(site);
      await awaitBackup(site);

      const [before, backupBeganMs] = [await site.database.version(), Date.now()];
      await renderDatabase(site, serial);
      if (!(await apply(site))) return;

      if (choice.isTrue(0.5)) await change(site, "move", DB);
      const isDone = await change(site, "rollback", DB, "--data", "--yes");
      if (isDone) await claimVersion(site, "rollback --data", before);
      else await apply(site);

      const missing = await judge(site, { consent: { kind: "restore", backupBeganMs } });
      if (missing.length === 0) {
        site.report("false_reports", "the writes after the release are still there after rollback --data");
      }

      await apply(site);
    },
  },
  {
    name: "apply",
    run: async ({ site, serial }) => {
      await renderDatabase(site, serial);
      if (await releaseWeb(site, serial)) await claimVersion(site, "apply", serial);
    },
  },
  { name: "replace", run: ({ site, serial }) => replaceDatabase(site, serial) },
  {
    name: "rollback",
    run: async ({ site, serial }) => {
      const before = await site.database.version();
      if (!(await replaceDatabase(site, serial))) return;

      if (await change(site, "rollback", databaseOf(site.setup))) {
        await claimVersion(site, "rollback", before);
      }
    },
  },
  {
    name: "rollback-web",
    run: async ({ site, serial }) => {
      const before = await askReplicas(site);
      if ((await releaseWeb(site, serial)) && (await change(site, "rollback", "web@*"))) {
        await claimReplicas(site, "rollback", ({ version }, index) => version === before[index]?.version);
      }
    },
  },
  {
    name: "restart",
    run: async ({ site }) => {
      const before = await askReplicas(site);
      if (await change(site, "restart", databaseOf(site.setup), "web@*")) {
        await claimReplicas(site, "restart", (each, index) => each.process !== before[index]?.process);
      }
    },
  },
  {
    name: "new-secret",
    run: async ({ site, serial }) => {
      site.operator.write("units/web/token", `token-${serial}`);
      if (await apply(site)) await claimReplicas(site, "apply", ({ token }) => token === `token-${serial}`);
    },
  },
  {
    name: "scale",
    run: async ({ site, choice }) => {
      setReplicas(site, choice.among([2, 3, 4].filter((count) => count !== site.replicas)));
      if (!(await change(site, "scale", "web@.service", String(site.replicas)))) return;

      const surplus = site.replicas + 1;
      await claim(
        site,
        "scale",
        async () => (await askReplica(site.rig, surplus)) && `web@${surplus}.service answers`,
      );
    },
  },
  {
    name: "prune",
    run: async ({ site }) => {
      site.operator.local("mv", "units/web/tick.timer", "units/web/tick.service", ".");
      if (await apply(site, "--prune", "--yes")) {
        await claim(site, "apply --prune", async () =>
          Date.now() - lastTickMs(site.rig) > 4_000 ? undefined : "tick.timer still runs its job",
        );
      }

      site.operator.local("mv", "tick.timer", "tick.service", "units/web");
      await apply(site);
    },
  },
  downAndUp("stop", 1),
  downAndUp("unload", 1),
  downAndUp("destroy", 3),
];
