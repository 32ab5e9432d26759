import { mkdirSync, writeFileSync } from "node:fs";
import { addBtrfsDisks, hasBtrfs, shareCopyKey } from "../../e2e/fixtures/local-disks.ts";
import { bootstrapCluster } from "../rig/cluster.ts";
import { openRig } from "../rig/rig.ts";
import type { Bench } from "./bench.ts";
import { copiesMove, SIZE_MB } from "./copies-move.ts";
import { timed } from "./figure.ts";
import { allReady, destroy, until } from "./site.ts";

/** A service with a large file on its machine's own disk, copied by restic and by btrfs: one copy, a takeover, and a move. */
export const copies: Bench = {
  runs: 3,
  needsMachines: true,
  measure: async (bed) => {
    const { runs, report, say } = bed;
    if (!hasBtrfs()) return say("SKIP copies: this kernel has no btrfs");
    const rig = await openRig({ name: "bench-copies", machines: 3, packages: ["btrfs-progs"], say });
    const cluster = await bootstrapCluster(rig);
    const directory = `${rig.directory}/units`;
    mkdirSync(directory);
    writeFileSync(`${directory}/restic.env`, "RESTIC_PASSWORD=of-the-bench\n");
    await addBtrfsDisks(rig, `${(runs + 2) * 2 * SIZE_MB}M`);
    await shareCopyKey(rig, directory, "restrict");
    for (const [name, prefix] of [
      ["restic", ""],
      ["btrfs", "btrfs-"],
    ] as const) {
      const [service, data] = [`${name}.service`, `/srv/local/${name}-data`];
      const units = [service, `${name}-restore.service`, `${name}-backup.service`];
      const make = (template: string, ...sets: string[]) =>
        cluster.expect(
          "render",
          template,
          ...[`name=${name}`, ...sets].map((set) => `--set=${set}`),
          "-o",
          directory,
        );
      await make("redis.service", "mount=/srv/local", "local=yes", "restore=yes");
      for (const part of ["restore", "backup"])
        await make(`${prefix}${part}.service`, `directory=${data}`, "follow=copy.key");
      await cluster.expect("load", ...units.map((unit) => `${directory}/${unit}`));
      await cluster.expect("start", service);
      const write = async (megabytes: number) =>
        (await cluster.home(service)).exec(
          "sh",
          "-c",
          `dd if=/dev/urandom of=${data}/large bs=1M count=${megabytes} conv=notrunc,fsync`,
        );
      await write(SIZE_MB);
      const [copyMs, takeoverMs]: [number[], number[]] = [[], []];
      for (let run = 0; run < runs; run++) {
        await until(
          "the whole is copied",
          async () => (await cluster.ctl(["backup", "run", service])).code === 0,
        );
        const home = await cluster.home(service);
        await write(1);
        copyMs.push(await timed(() => home.exec("systemctl", "start", `${name}-backup.service`)));
        const ping = () =>
          Promise.all(
            rig.machines
              .filter((one) => one !== home)
              .map((one) => one.exec("redis-cli", "PING").catch(() => "")),
          );
        takeoverMs.push(
          await timed(async () => {
            await home.vanish();
            await until("redis answers elsewhere", async () => (await ping()).includes("PONG\n"));
          }),
        );
        await home.boot();
        await allReady(cluster);
      }
      await destroy(cluster, units);
      report(`${name}: a copy after 1 MB of ${SIZE_MB} has changed`, "ms", copyMs);
      report(`${name}: power cut, until it answers elsewhere`, "ms", takeoverMs);
    }
    await rig.down();
    await copiesMove.measure(bed);
  },
};
