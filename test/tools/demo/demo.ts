// Redis loses its machine and fails over: on containers where they can boot, and otherwise on simulated machines.

import { constants } from "node:os";
import { defaultLease } from "../../../src/core/lease/bound.ts";
import { addedWaitS, standardLease } from "../../../src/core/lease/tolerance.ts";
import { describeError } from "../../../src/util/error.ts";
import { parseCommandLine } from "../command-line.ts";
import { ADVICE, whyNoMachines } from "../rig/available.ts";
import { unitFile } from "../rig/cluster.ts";
import type { Rig } from "../rig/rig.ts";
import { bootContainers, openContainerSite } from "./containers.ts";
import type { Site } from "./site.ts";
import { headline, say, show } from "./telling.ts";

const USAGE = `usage: just demo [--keep] [--leader]
Starts Redis on three machines, and cuts the power of its machine. As root on Debian, the
machines are containers, and systemd-nspawn is installed for them. Otherwise they are simulated.
  --keep    afterwards, keep the cluster running with its web UI until Ctrl-C
  --leader  cut the power of a machine that runs both Redis and the leader`;

const REAL_DEMO = "the real demo needs root on Debian: a host, a virtual machine or a privileged container";

const { values: options } = parseCommandLine(USAGE, {
  options: {
    keep: { type: "boolean", default: false },
    leader: { type: "boolean", default: false },
  },
});

// These would direct the client to the user's own cluster.
const clientVariables = Object.keys(process.env).filter((name) => /^(FLOTILLA|FLEET)CTL_/.test(name));
for (const name of clientVariables) delete process.env[name];

// Handlers of the exit event remove the cluster.
for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"] as const) {
  process.on(signal, () => process.exit(128 + constants.signals[signal]));
}

/** The booted containers, or the reason why there are none. */
async function tryContainers(): Promise<Rig | string> {
  return (await whyNoMachines(say)) ?? bootContainers().catch(describeError);
}

async function simulateBecause(reason: string): Promise<Site> {
  if (process.env["FLOTILLA_REQUIRE_RIG"] === "1") throw new Error(reason);

  say(`demo: the machines are simulated; ${REAL_DEMO}`);
  say(`Containers cannot boot here: ${reason.replace(`; ${ADVICE}`, "")}`);

  const { openSimulatedSite } = await import("./simulated.ts");
  return openSimulatedSite();
}

async function startUnits(site: Site): Promise<void> {
  headline("Starting Redis, with its data on shared storage, and three instances of an application");
  await show(
    site,
    "submit",
    ...["mnt-data.mount", "app-redis.service", "app-hellodb@.service"].map(unitFile),
  );

  await show(site, "load", "mnt-data.mount");
  await show(site, "start", "app-redis.service");
  await show(site, "start", "app-hellodb@1.service", "app-hellodb@2.service", "app-hellodb@3.service");
  await show(site, "list-units");
}

try {
  const rig = await tryContainers();
  const isSimulated = typeof rig === "string";
  const site = await (isSimulated ? simulateBecause(rig) : openContainerSite(rig));
  await startUnits(site);
  say(`\nThe demo uses the short lease of ${defaultLease.ttlMs / 1000} s, which suits only a quiet LAN.`);

  say(
    `init writes one of ${standardLease.ttlMs / 1000} s, which rides out network failures, and fails over about ${addedWaitS(standardLease)} s later.`,
  );

  const { isOk, figures } = await site.failOver(options.leader);
  const isKept = options.keep && isOk;
  if (isKept) {
    const { keep } = await import("./keep.ts");
    await keep(site, clientVariables);

    if (isSimulated) {
      say("Commands that look inside a machine, such as ssh, status and ready, need real machines.");
    }
  }

  say(
    `\ndemo: ${isOk ? "ok" : "failed"} ${figures}${isSimulated ? ` on simulated machines; ${REAL_DEMO}` : ""}`,
  );
  if (!isKept) process.exit(isOk ? 0 : 1);
} catch (error) {
  console.error(`\ndemo: failed: ${describeError(error)}`);
  process.exit(1);
}
