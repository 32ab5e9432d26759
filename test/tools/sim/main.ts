import { randomInt } from "node:crypto";
import { availableParallelism } from "node:os";
import { parseCommandLine } from "../command-line.ts";
import { runMutants } from "./known.ts";
import { mutants } from "./mutants/mutants.ts";
import { type Scene, sceneOf } from "./planting.ts";
import { themes } from "./whole/themes/themes.ts";
import { inWorkers, type Job, replayCommand } from "./workers.ts";

const USAGE = `usage: just sim [OPTION...]
Simulates a whole cluster under faults. A seed always gives the same sequence of events.
  --seeds N      number of seeds for each scene (default: 50)
  --from S       first seed (default: 1, or random with --minutes)
  --seed S       run one seed and print its trace
  --minutes M    run as many seeds as this time allows
  --scene NAME   simulate this scene
  --scenes       simulate every scene
  --mutant NAME  run with this mutant
  --mutants      check that every mutant, or the one given by --mutant, is caught
  --search       with --mutants: try more seeds, and record the catching seeds
  --first        stop at the first seed that fails
  --jobs J       number of processes (default: one for each core)`;

const { values } = parseCommandLine(USAGE, {
  options: {
    seeds: { type: "string", default: "50" },
    from: { type: "string" },
    seed: { type: "string" },
    minutes: { type: "string" },
    scene: { type: "string" },
    scenes: { type: "boolean", default: false },
    mutant: { type: "string" },
    mutants: { type: "boolean", default: false },
    search: { type: "boolean", default: false },
    first: { type: "boolean", default: false },
    jobs: { type: "string", default: String(availableParallelism()) },
  },
});

const { mutant } = values;
const allScenes = ["members", ...Object.keys(themes)] as Scene[];

function refuse(message: string): never {
  console.error(`sim: ${message}`);
  process.exit(2);
}

for (const name of ["seeds", "from", "seed", "minutes", "jobs"] as const) {
  if (!(Number(values[name] ?? 1) > 0)) refuse(`--${name} must be a positive number`);
}

if (mutant !== undefined && !mutants[mutant]) refuse(`the mutants are ${Object.keys(mutants).join(", ")}`);

if (values.scene !== undefined && !allScenes.includes(values.scene as Scene)) {
  refuse(`the scenes are ${allScenes.join(", ")}`);
}

if (values.mutants) {
  const names = mutant === undefined ? Object.keys(mutants) : [mutant];
  const failed = await runMutants(names, Number(values.jobs), values.search);
  console.log(`sim: mutants=${names.length} not_caught=${failed.length} ${failed.join(" ")}`.trimEnd());
  process.exitCode = failed.length === 0 ? 0 : 1;
} else {
  await runSeeds();
}

async function runSeeds(): Promise<void> {
  const hasTrace = values.seed !== undefined;
  const from = Number(values.seed ?? values.from ?? (values.minutes === undefined ? 1 : randomInt(1e9)));
  const count = hasTrace ? 1 : values.minutes === undefined ? Number(values.seeds) : Infinity;
  const endMs = performance.now() + Number(values.minutes ?? Infinity) * 60_000;
  const scenes = values.scenes ? allScenes : [(values.scene as Scene | undefined) ?? sceneOf(mutant)];
  const sum = { seeds: 0, failed: 0, reboots: 0, virtualMs: 0, cpuMs: 0, eventsMax: 0 };

  function* jobs(): Generator<Job> {
    for (let seed = from; seed < from + count && performance.now() < endMs; seed++) {
      for (const scene of scenes) {
        if (values.first && sum.failed > 0) return;
        yield { scene, seed, mutant, hasTrace };
      }
    }
  }

  console.log(`sim: from=${from} scenes=${scenes.join(",")}`);
  await inWorkers(hasTrace ? 1 : Number(values.jobs), jobs(), async (job, run) => {
    const result = await run(job);
    sum.seeds++;
    for (const key of ["reboots", "virtualMs", "cpuMs"] as const) sum[key] += result[key];
    sum.eventsMax = Math.max(sum.eventsMax, result.events);
    if (hasTrace) console.log(result.trace.join("\n"));
    if (result.violations.length === 0) return;

    sum.failed++;
    console.log(`seed ${job.seed}:\n  ${result.violations.join("\n  ")}\n  replay: ${replayCommand(job)}`);
  });

  const cost = `${Math.round(sum.cpuMs / sum.seeds)} ms of CPU and at most ${sum.eventsMax} events a seed`;
  console.log(
    `${(sum.virtualMs / 3.6e6).toFixed(1)} simulated hours, ${sum.reboots} last-resort reboots, ${cost}`,
  );

  console.log(`sim: seeds=${sum.seeds} failed=${sum.failed}`);
  process.exitCode = sum.failed === 0 ? 0 : 1;
}
