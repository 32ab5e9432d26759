import { plant } from "./planting.ts";
import type { Job, Result } from "./workers.ts";

const builds = new Map<string, ReturnType<typeof plant>>();

process.on("disconnect", () => process.exit());

process.on("message", async ({ scene, seed, mutant, hasTrace }: Job) => {
  const key = `${mutant} ${scene === "members"}`;
  if (!builds.has(key)) builds.set(key, plant(mutant, scene));

  const simulate = await builds.get(key)!;
  const before = process.cpuUsage();
  const { trace, ...outcome } = await simulate(seed, scene);
  const { user, system } = process.cpuUsage(before);

  process.send?.({
    ...outcome,
    trace: hasTrace ? trace : [],
    cpuMs: (user + system) / 1000,
  } satisfies Result);
});
