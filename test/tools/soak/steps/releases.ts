// Rollouts, artifacts and exports.
import { existsSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { waitUntil } from "../../rig/process.ts";
import { askProxy, proxyHosts } from "../clients.ts";
import { apply, change, setWebVariable, WEB_FILE } from "../directory.ts";
import { askReplicas, claim } from "../judge.ts";
import type { Site } from "../site.ts";
import { claimReplicas } from "./changes.ts";
import { leaderOf } from "./replication.ts";
import type { Step } from "./step.ts";

/** Reports if two replicas are down at the same time, or a request through a proxy fails, while `act` runs. */
async function oneAtATime(site: Site, command: string, act: () => Promise<unknown>) {
  const downNow = async () =>
    (await askReplicas(site)).flatMap((replica, index) => (replica ? [] : index + 1));

  let isOver = false;

  const watching = async () => {
    for (; !isOver; await sleep(100)) {
      const down = await downNow();
      if (down.length > 1) {
        return site.report("false_reports", `${command} stopped the replicas ${down} together`);
      }

      const failure = await Promise.all(proxyHosts(site.rig).map((host) => askProxy(host, 1))).then(
        () => "",
        String,
      );
      if (failure) return site.report("false_reports", `a request failed during ${command}: ${failure}`);
    }
  };

  await Promise.all([act().finally(() => (isOver = true)), watching()]);
}

export const releases: readonly Step[] = [
  {
    name: "rolling-restart",
    run: async ({ site }) => {
      const before = await askReplicas(site);
      await oneAtATime(site, "restart --rolling", async () => {
        if (await change(site, "restart", "--rolling", "web@*")) {
          await claimReplicas(site, "restart", (each, index) => each.process !== before[index]?.process);
        }
      });
    },
  },
  {
    name: "abandoned-rollout",
    weight: 2,
    run: async ({ site, choice, serial }) => {
      const { operator } = site;
      setWebVariable(site, "VERSION", serial);

      await oneAtATime(site, "the rollout", async () => {
        await operator.interrupt(Math.round(choice.between(3_000, 9_000)), "apply", "units");
        await operator.on(await leaderOf(site), "systemctl", "kill", "--signal=KILL", "flotillad");
        if (!(await operator.attempt("rollout", "status", "--wait"))) return;

        await claim(site, "rollout status --wait", async () => {
          const versions = new Set((await askReplicas(site)).map((replica) => replica?.version));
          return versions.size === 1 ? undefined : `the replicas run the versions ${[...versions]}`;
        });
      });

      await apply(site);
    },
  },
  {
    name: "two-applies",
    run: async ({ site, choice, serial }) => {
      const { operator } = site;
      const [copy, otherVersion] = [`colleague-${serial}`, serial + 1_000_000];
      const migration = "units/web/web-migrate.service";
      operator.local("sed", "-i", "/^ExecStart=/i ExecStartPre=/bin/sleep 5", migration);
      setWebVariable(site, "VERSION", otherVersion);
      operator.local("cp", "-a", "units", copy);
      setWebVariable(site, "VERSION", serial);

      // Either may have to wait for the whole of the other.
      const applyCopy = (directory: string) => operator.attempt("apply", directory);
      const [isOwnDone, isOtherDone] = await Promise.all([
        applyCopy("units"),
        sleep(choice.between(0, 4_000)).then(() => applyCopy(copy)),
      ]);

      const released = [...(isOwnDone ? [serial] : []), ...(isOtherDone ? [otherVersion] : [])];
      for (const version of released) {
        if (!existsSync(`${site.rig.storage.directory}/schema-${version}`)) {
          site.report("false_reports", `apply exited with status 0, but migration ${version} did not finish`);
        }
      }

      if (released.length > 0) {
        await claimReplicas(
          site,
          "two applies",
          ({ version, isMigrated }) => isMigrated && released.includes(version),
        );
      }

      operator.local("sed", "-i", "/^ExecStartPre=.bin.sleep 5/d", migration);
      await apply(site);
    },
  },
  {
    name: "idle-release",
    run: async ({ site }) => {
      const { operator } = site;

      const release = (file: string) => {
        operator.write(
          "notes.service",
          "[Service]",
          "StateDirectory=notes",
          "RuntimeDirectory=notes",
          `ExecStartPre=/bin/touch /run/notes/${file}`,
          "ExecStart=/bin/sleep infinity",
          "[X-Flotilla]",
          "HealthCheck=exec:test -e /run/notes/up",
          "MaxDataLoss=infinity",
        );

        return operator.attempt("start", "--replace", "--no-block", "notes.service");
      };

      await release("up");
      if (await change(site, "start", "notes.service")) {
        await release("wrong");

        // The start period and the two idle minutes.
        await sleep(160_000);

        const isUp = async () => {
          const found = await Promise.allSettled(
            site.rig.machines.map((machine) => machine.exec("test", "-e", "/run/notes/up")),
          );
          return found.some(({ status }) => status === "fulfilled");
        };

        await waitUntil(site.patienceS * 1000, "the idle release is rolled back", isUp).catch((error) =>
          site.report("stuck", String(error)),
        );
      }

      await change(site, "destroy", "notes.service");
    },
  },
  {
    name: "last-replica-fails",
    run: async ({ site, serial }) => {
      const [{ operator, replicas }, before] = [site, await askReplicas(site)];
      setWebVariable(site, "VERSION", serial);
      operator.local("sed", "-i", `/^ExecStart=/i ExecStartPre=/usr/bin/test %i != ${replicas}`, WEB_FILE);

      if (await apply(site)) {
        site.report("false_reports", "apply exited with status 0, but a replica cannot start");
      }

      await claimReplicas(site, "the rollback", ({ version }, index) => version === before[index]?.version);
      operator.local("sed", "-i", "/^ExecStartPre=.usr.bin.test %i/d", WEB_FILE);
      await apply(site);
    },
  },
  {
    // The replicas need their artifact for the rest of the walk, wherever they start.
    name: "new-artifact",
    weight: 2,
    run: async ({ site, serial }) => {
      site.operator.write("units/web/payload", `release ${serial}`);

      const edits = [
        "/ARTIFACT\\|^Artifact=/d",
        "/^Secret=/a Artifact=payload",
        `/^ExecStart=/i ExecStartPre=/bin/grep -qx "release ${serial}" \${ARTIFACT}`,
      ];

      site.operator.local("sed", "-i", ...edits.flatMap((edit) => ["-e", edit]), WEB_FILE);
      setWebVariable(site, "VERSION", serial);
      if (await apply(site)) await claimReplicas(site, "apply", ({ version }) => version === serial);
    },
  },
  {
    name: "export",
    run: async ({ site, serial }) => {
      const directory = `export-${serial}`;
      if (!(await site.operator.attempt("export", directory, "--secrets"))) return;

      if (!(await site.operator.attempt("apply", directory, "--dry-run", "--prune"))) {
        site.report(
          "false_reports",
          "export exited with status 0, but its directory differs from the cluster",
        );
      }
    },
  },
];
