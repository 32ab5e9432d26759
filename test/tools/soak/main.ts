// `just soak`: a careless operator on real machines, judged by clients.
import { randomInt } from "node:crypto";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { resolve } from "node:path";
import { Command, InvalidArgumentError, Option } from "commander";
import { commandLine } from "../../../src/core/machine/ssh/shell.ts";
import { whyNoMachines } from "../rig/available.ts";
import { type Log, openLog } from "./log.ts";
import { installClient } from "./operator.ts";
import { planWalk, steps, WALK_STEPS } from "./plan.ts";
import { lastLine } from "./rules.ts";
import { setups } from "./setup.ts";
import { postgresqlReleases } from "./site.ts";
import { type Tally, walk } from "./walk.ts";

function positive(text: string) {
  if (!/^[1-9]\d*$/.test(text)) throw new InvalidArgumentError("Expected a positive integer.");
  return Number(text);
}

const namesOf = (items: readonly { name: string }[]) => items.map(({ name }) => name);

const program = new Command("just soak")
  .description("Play random walks, each on new machines and with the next seed.")
  .option("--steps <n>", "number of steps in all walks (default: 45, or the steps of --play)", positive)
  .option("--seed <s>", "seed of the first walk (default: random)", positive)
  .option("--walk <n>", `number of steps on the same machines (default: ${WALK_STEPS})`, positive)
  .addOption(new Option("--setup <name...>", "use only these set-ups").choices(namesOf(setups)))
  .addOption(
    new Option("--play <step...>", "play these steps in this order, repeatedly with --walk").choices(
      namesOf(steps),
    ),
  )
  .option("--package <file>", "test this result of npm pack instead of the checkout", (file) => resolve(file))
  .addOption(
    new Option("--postgresql <version>", "use the Debian release that has this version").choices(
      Object.keys(postgresqlReleases),
    ),
  )
  .option("--ttl <seconds>", "use another TTL than the one that init writes", positive)
  .option("--list", "print the walks without playing them")
  .option("--verbose", "print every command, not only the commands before a failure")
  .exitOverride(({ exitCode }) => process.exit(exitCode === 0 ? 0 : 2))
  .parse();

const options = program.opts();

const given = (options.play as string[] | undefined)?.map(
  (name) => steps.find((step) => step.name === name)!,
);

const eligible = setups
  .filter(({ name }) => options.setup?.includes(name) ?? true)
  .filter((setup) => (given ?? []).every(({ fits }) => fits?.(setup) ?? true));

if (eligible.length === 0) program.error("error: no selected set-up supports all steps of --play");
const total = options.steps ?? given?.length ?? 45;
const tally: Tally = { steps: 0, violations: [] };
const firstSeed = options.seed ?? randomInt(1, 2 ** 31);

function* plans(say: (line: string) => void) {
  for (let seed = firstSeed; tally.steps < total; seed++) {
    const { setup, turns: all } = planWalk(seed, eligible, given, options.walk);
    const turns = all.slice(0, total - tally.steps);
    say(`seed ${seed}, ${setup.name}: ${turns.map(({ step }) => step.name).join(" ")}`);
    yield { seed, setup, turns };
    if (given && options.steps === undefined) return;
  }
}

function replayCommand(seed: number, steps: number, setup: string[] | undefined) {
  const { package: file, postgresql, ttl, walk, play } = options;
  const flags = Object.entries({ seed, steps, setup, package: file, postgresql, ttl, walk, play }).flatMap(
    ([name, value]) => (value === undefined ? [] : [`--${name}`, value].flat()),
  );
  return `just soak ${commandLine(flags.map(String))}`;
}

async function run(log: Log) {
  const say = (line: string) => log.print(`soak: ${line}`);
  const prefix = mkdtempSync(`${tmpdir()}/flotilla-soak-`);
  process.once("exit", () => rmSync(prefix, { recursive: true, force: true }));

  const installed = installClient(prefix, options.package);
  const obstacle = await whyNoMachines(say);
  if (obstacle !== undefined) throw new Error(obstacle);

  for (const plan of plans(say)) {
    const replay = (count: number) => replayCommand(plan.seed, count, [plan.setup.name]);
    log.record(`repeat the walk: ${replay(plan.turns.length)}`);

    const { ttl: ttlS, postgresql, verbose: isVerbose } = options;
    await walk(plan, tally, { installed, ttlS, postgresql, isVerbose, say, log, replay });
  }
}

if (options.list) {
  for (const { turns } of plans((line) => console.log(`soak: ${line}`))) tally.steps += turns.length;
} else {
  const replay = replayCommand(firstSeed, total, options.setup);
  const log = openLog(firstSeed, replay, () => lastLine(tally.steps, tally.violations));
  await run(log).then(() => process.exit(tally.violations.length > 0 ? 1 : 0), log.abort);
}
