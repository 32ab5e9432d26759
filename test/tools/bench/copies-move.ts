import { addBtrfsDisks, hasBtrfs, nextCopy } from "../../e2e/fixtures/local-disks.ts";
import { observe, type Visit } from "../demo/observing.ts";
import { bootstrapCluster } from "../rig/cluster.ts";
import { openRig } from "../rig/rig.ts";
import type { Bench } from "./bench.ts";
import { until } from "./site.ts";

export const SIZE_MB = 500;
const SERVICE = "db.service";
const DATA = "/srv/local/db-data";

/** Rewrites 1 MB of the large file every second while the service runs. */
const churn = `while :; do dd if=/dev/urandom of=${DATA}/large bs=1M count=1 seek=$(shuf -i 1-${SIZE_MB - 1} -n 1) conv=notrunc,fsync; sleep 1; done`;

/** The downtime of a planned move to a btrfs standby, as a client that keeps writing sees it. */
export const copiesMove: Bench = {
  runs: 5,
  needsMachines: true,
  measure: async ({ runs, report, say, isInParts }) => {
    if (!hasBtrfs()) return say("SKIP copies-move: this kernel has no btrfs");
    const rig = await openRig({ name: "bench-copies-move", machines: 3, packages: ["btrfs-progs"], say });
    const cluster = await bootstrapCluster(rig);
    await addBtrfsDisks(rig, `${4 * SIZE_MB}M`);
    const settings = ["name=db", "mount=/srv/local", "local=yes", "standby=btrfs", "interval=5s"];
    await cluster.expect("start", "redis.service.njk", ...settings.map((one) => `--set=${one}`));
    const fill = ["if=/dev/urandom", `of=${DATA}/large`, "bs=1M", `count=${SIZE_MB}`, "conv=fsync"];
    await (await cluster.home(SERVICE)).exec("dd", ...fill);
    const visits: Visit[] = [];
    const find = { by: "knocking", addresses: rig.machines.map(({ address }) => address) } as const;
    const machines = rig.machines.map(({ machineId }) => machineId);
    const observer = observe({ find, dataDirectory: DATA, machines }, (visit) => visits.push(visit));
    const downMs: number[] = [];
    for (let run = 1; run <= runs; run++) {
      const home = await cluster.home(SERVICE);
      const lifetime = ["-p", `BindsTo=${SERVICE}`, "-p", `After=${SERVICE}`];
      await home.exec("systemd-run", "--collect", ...lifetime, "sh", "-c", churn);
      const standby = await nextCopy(cluster, SERVICE, 120_000);
      const began = new Date().toISOString();
      await cluster.expect("move", SERVICE, standby.name);
      await until("Redis answers on the standby", () => visits.at(-1)?.host === standby.address);
      const last = visits.findLastIndex(({ host }) => host === home.address);
      downMs.push(visits[last + 1]!.at - visits[last]!.at);
      say(`${run}/${runs}: down for ${downMs.at(-1)} ms from ${new Date(visits[last]!.at).toISOString()}`);
      if (isInParts) say(await cluster.expect("events", `--since=${began}`));
    }
    const { lost, overlaps } = await observer.stop();
    await rig.down();
    if (lost > 0 || overlaps > 0)
      throw new Error(`${lost} acknowledged writes lost, ${overlaps} overlapping writers`);
    report(`btrfs: planned move of ${SIZE_MB} MB under writes, downtime`, "ms", downMs);
  },
};
