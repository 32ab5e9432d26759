import { readFileSync, rmSync } from "node:fs";
import { defaultLease } from "../../../src/core/lease/bound.ts";
import { command } from "../rig/command.ts";
import type { Bench } from "./bench.ts";
import { timed } from "./figure.ts";
import { watchRenewals } from "./lease-watch.ts";
import { memory } from "./memory.ts";
import { destroy, writeUnit } from "./site.ts";

const name = "bench-artifact.service";
const RESET_PEAK = "echo 5 >/proc/$(systemctl show --value -p MainPID flotillad)/clear_refs";

/** Follows the peak resident memory of the flotillactl that this process runs, in MB. */
function watchClient(): { end(): number } {
  let peak = 0;
  const timer = setInterval(() => {
    for (const pid of readFileSync(`/proc/self/task/${process.pid}/children`, "utf8")
      .split(" ")
      .filter(Boolean)) {
      // A child that has ended stays in /proc until this thread collects it.
      if (!readFileSync(`/proc/${pid}/cmdline`, "utf8").includes("flotillactl")) continue;
      peak = Math.max(
        peak,
        Number(/VmHWM:\s*(\d+)/.exec(readFileSync(`/proc/${pid}/status`, "utf8"))?.[1] ?? 0) / 1000,
      );
    }
  }, 200);
  return {
    end: () => {
      clearInterval(timer);
      return peak;
    },
  };
}

/** Ships a small and a large file to three machines. The memory should not depend on the size. */
export const artifact: Bench = {
  runs: 3,
  needsMachines: true,
  measure: async ({ runs, report, cluster: open }) => {
    const cluster = await open();
    const { machines, directory } = cluster.rig;
    const unit = writeUnit(
      cluster,
      name,
      "[Service]\nExecStart=/bin/sleep infinity\n[X-Flotilla]\nArtifact=payload\n",
    );
    for (const size of [100, 500]) {
      const samples: Record<"durationMs" | "delayMs" | "leader" | "client", number>[] = [];
      for (let run = 0; run < runs; run++) {
        command("sh", "-c", `head -c ${size}MB /dev/urandom >"$0" && sync -f "$0"`, `${directory}/payload`);
        const leader = await cluster.leader();
        await leader.exec("sh", "-c", RESET_PEAK);
        const [renewals, client] = [watchRenewals(machines), watchClient()];
        const durationMs = await timed(() => cluster.expect("start", unit));
        const delayMs = renewals.end() - defaultLease.ttlMs / defaultLease.renewalsPerTtl;
        samples.push({ durationMs, delayMs, client: client.end(), leader: await memory(leader, "VmHWM") });
        await destroy(cluster, [name]);
      }
      const of = (key: keyof (typeof samples)[number]) => samples.map((sample) => sample[key]);
      report(`artifact of ${size} MB: duration`, "ms", of("durationMs"));
      report(`artifact of ${size} MB: longest delay of a renewal`, "ms", of("delayMs"), 100);
      report(`artifact of ${size} MB: peak memory of the leader`, "MB", of("leader"));
      report(`artifact of ${size} MB: peak memory of the client`, "MB", of("client"));
    }
    rmSync(`${directory}/payload`);
  },
};
