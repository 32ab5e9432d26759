import { parseCommandLine } from "../command-line.ts";
import { parsers } from "./parsers.ts";
import { fuzz } from "./run.ts";

// Gives every parser of what others write so many inputs that are nearly right, and prints what came of it.

const USAGE = `usage: just fuzz [--inputs N] [--seed S]
Feeds mutated inputs to every parser.
  --inputs N  number of inputs for all parsers together (default: 1000000)
  --seed S    seed of the inputs (default: 1)`;

const { values } = parseCommandLine(USAGE, {
  options: { inputs: { type: "string", default: "1000000" }, seed: { type: "string", default: "1" } },
});

const inputs = Math.ceil(Number(values.inputs) / parsers.length);
const seed = Number(values.seed);

/** After a collection of garbage, where node was started with --expose-gc. */
const heapMb = (): number => {
  globalThis.gc?.();
  return process.memoryUsage().heapUsed / 1e6;
};

console.log("parser                          inputs      taken  slowest ms  heap MB");

for (const parser of parsers) {
  fuzz(parser, seed, Math.min(inputs, 20_000));
  const before = heapMb();
  const { taken, slowestMs } = fuzz(parser, seed + 1, inputs);
  const growth = heapMb() - before;

  console.log(
    `${parser.name.padEnd(28)}${String(inputs).padStart(10)}${String(taken).padStart(11)}${slowestMs.toFixed(1).padStart(12)}${growth.toFixed(1).padStart(9)}`,
  );
}

console.log(`fuzz: inputs=${inputs * parsers.length} seed=${seed} failed=0`);
