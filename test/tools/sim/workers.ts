import { fork } from "node:child_process";
import { fileURLToPath } from "node:url";
import type { Outcome } from "./outcome.ts";
import type { Scene } from "./planting.ts";

export interface Job {
  readonly scene: Scene;
  readonly seed: number;
  readonly mutant?: string | undefined;
  readonly hasTrace?: boolean;
}

export type Result = Outcome & { readonly cpuMs: number };
export type Run = (job: Job) => Promise<Result>;

export const replayCommand = ({ scene, seed, mutant }: Job): string =>
  `npx just sim --scene ${scene} --seed ${seed}${mutant ? ` --mutant ${mutant}` : ""}`;

/** Each mutant is a copy of the source, which Node.js cannot unload. */
const MUTANTS_PER_PROCESS = 20;

/** Distributes the items over `count` processes. `run` simulates one job at a time in the item's process. */
export async function inWorkers<Item>(
  count: number,
  items: IterableIterator<Item>,
  work: (item: Item, run: Run) => Promise<void>,
): Promise<void> {
  const serve = async (): Promise<void> => {
    const start = () => fork(fileURLToPath(new URL("worker.ts", import.meta.url)));

    let child = start();
    const loaded = new Set<string | undefined>();

    const run: Run = (job) =>
      new Promise((resolve, reject) => {
        if (loaded.add(job.mutant).size > MUTANTS_PER_PROCESS) {
          child.kill();
          child = start();
          loaded.clear();
        }

        const onExit = () => reject(new Error(`the simulation crashed; replay: ${replayCommand(job)}`));
        child.once("exit", onExit).once("message", (result) => {
          child.off("exit", onExit);
          resolve(result as Result);
        });

        child.send(job);
      });

    try {
      for (const item of items) await work(item, run);
    } finally {
      child.kill();
    }
  };

  await Promise.all(Array.from({ length: count }, serve));
}
