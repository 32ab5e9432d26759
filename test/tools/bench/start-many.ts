import { sleep, systemClock } from "../../../src/util/clock.ts";
import type { Bench } from "./bench.ts";
import { timed } from "./figure.ts";
import {
  activeCount,
  destroyInstances,
  destroyTemplate,
  instanceNames,
  startAlone,
  submitTemplate,
} from "./instances.ts";

/** Instances of a template in one `flotillactl start`, and their end. */
const startMany = (count: number, aimMs: number, lookEveryMs: number, usualRuns: number): Bench => ({
  runs: usualRuns,
  needsMachines: true,
  measure: async ({ runs, report, cluster: open }) => {
    const cluster = await open();
    await submitTemplate(cluster);

    const [alone, active, returned, gone, elections]: number[][] = [[], [], [], [], []];
    const termOf = async () => (await cluster.client().call("GET /v1/version")).term;
    for (let run = 0; run < runs; run++) {
      alone?.push(await startAlone(cluster, count));
      const term = await termOf();
      const startMs = performance.now();
      const command = timed(() => cluster.expect("start", ...instanceNames(count)));

      // What fails is for the command to tell.
      const failed = command.then(
        () => false,
        () => true,
      );

      while ((await activeCount(cluster)) < count) {
        const isOver = await Promise.race([failed, sleep(systemClock, lookEveryMs)]);
        if (isOver === true) break;
      }

      active?.push(performance.now() - startMs);
      returned?.push(await command);
      gone?.push(await timed(() => destroyInstances(cluster, count)));
      elections?.push((await termOf()) - term);
    }

    await destroyTemplate(cluster);
    report(`start-${count}: systemd alone`, "ms", alone ?? []);
    report(`start-${count}: all active`, "ms", active ?? [], aimMs);

    const ratios = (active ?? []).map((ms, run) => ms / (alone?.[run] ?? Number.NaN));
    report(`start-${count}: all active, relative to systemd alone`, "times", ratios);
    report(`start-${count}: until returned`, "ms", returned ?? []);
    report(`start-${count}: destroyed again`, "ms", gone ?? []);

    // A leader that is kept from its work by it loses its office.
    report(`start-${count}: elections meanwhile`, "", elections ?? [], 0);
  },
});

/** Between two looks there is so much time that looking takes little from what is looked at. */
export const start1000 = startMany(1_000, 15_000, 500, 1);
