import { readFile, writeFile } from "node:fs/promises";
import { mutants } from "./mutants/mutants.ts";
import { overBudget, programmingError } from "./outcome.ts";
import { sceneOf } from "./planting.ts";
import { inWorkers, type Run, replayCommand } from "./workers.ts";

/** The seed that caught each mutant last. It only saves time: any change of the source may shift the course of a seed. */
const file = new URL("known-seeds.json", import.meta.url);

/** After the known seed, the seeds from 1 to this number are tried in order. */
const seedsMax = { check: 200, search: 2_000 };

/** Finds the first seed on which the mutant causes its expected violation, and on which the unchanged source causes none. */
export async function catchMutant(
  mutant: string,
  seeds: Iterable<number>,
  run: Run,
): Promise<{ readonly seed: number } | { readonly problem: string }> {
  const { expect } = mutants[mutant]!;
  const scene = sceneOf(mutant);
  for (const seed of seeds) {
    const job = { scene, seed, mutant };
    const { violations } = await run(job);
    const defect = violations.find((text) => programmingError.test(text) || text.includes(overBudget));
    if (defect !== undefined) return { problem: `${defect}; replay: ${replayCommand(job)}` };
    if (!violations.some((text) => expect.test(text))) continue;

    const [unrelated] = (await run({ scene, seed })).violations;
    if (unrelated === undefined) return { seed };
    return { problem: `without the mutant: ${unrelated}; replay: ${replayCommand({ scene, seed })}` };
  }

  return { problem: `no seed causes ${expect}` };
}

/** Returns the mutants that were not caught. A search also records the catching seeds. */
export async function runMutants(
  names: readonly string[],
  jobs: number,
  isSearching: boolean,
): Promise<string[]> {
  const known: Record<string, number> = JSON.parse(await readFile(file, "utf8"));
  const others = Array.from({ length: seedsMax[isSearching ? "search" : "check"] }, (_, n) => n + 1);
  const failed: string[] = [];

  await inWorkers(Math.min(jobs, names.length), names.values(), async (name, run) => {
    const found = await catchMutant(name, new Set([known[name] ?? 1, ...others]), run);
    if ("problem" in found) {
      failed.push(name);
      return console.log(`${name.padEnd(26)} NOT CAUGHT: ${found.problem}`);
    }

    const seed = `seed ${found.seed}${found.seed === known[name] ? "" : " (new)"}`;
    console.log(`${name.padEnd(26)} ${seed.padEnd(15)} ${mutants[name]?.breaks}`);
    known[name] = found.seed;
  });

  if (isSearching) await writeFile(file, `${JSON.stringify(known, Object.keys(mutants), 2)}\n`);
  return failed;
}
