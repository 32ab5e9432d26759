// `just chaos [--rounds N] [--seed S] [--fault NAME] [--pairs] [--devices] [--json]`: random faults on real machines, and what they broke.
import { parseCommandLine } from "../command-line.ts";
import { requireMachines } from "../rig/available.ts";
import { converge } from "./converge.ts";
import { diagnose } from "./diagnose.ts";
import type { Fault } from "./fault.ts";
import { faults } from "./faults/all.ts";
import { delayFaults } from "./faults/delays.ts";
import { plantedFaults } from "./faults/planted.ts";
import { restart } from "./repair.ts";
import { faultsOf, lastLine, roundLine, table } from "./report.ts";
import { isBroken, type Round, runRound } from "./round.ts";
import { openSite, type Site } from "./site.ts";

const namesOf = (list: readonly Fault[]) => [...new Set(list.map(({ name }) => name))].join(" ");

const USAGE = `usage: just chaos [--rounds N] [--seed S] [--fault NAME] [--pairs] [--devices] [--delays] [--json]
Injects random faults into a cluster under load, and checks the result from outside. Needs root.
  --rounds N    number of faults, one after another (default: 20)
  --seed S      seed of the faults and their targets; a round's own seed with --rounds 1 repeats that round
  --fault NAME  inject only this fault; can be repeated
  --pairs       inject two faults at once, on two machines
  --devices     give each machine a fencing device that works, fails, reports a wrong state or hangs
  --delays      give the services different failover delays, and add maintenance windows to the faults
  --json        print each round as a line of JSON, and nothing else on stdout
faults: ${namesOf(faults)}
with --delays also: ${namesOf(delayFaults)}
faults that must fail a round, used only if named: ${namesOf(plantedFaults)}
The exit status is 1 if a round fails. FLOTILLA_RIG=NAME selects the rig (default: chaos).`;

const { values: options } = parseCommandLine(USAGE, {
  options: {
    rounds: { type: "string", default: "20" },
    seed: { type: "string" },
    fault: { type: "string", multiple: true },
    pairs: { type: "boolean", default: false },
    devices: { type: "boolean", default: false },
    delays: { type: "boolean", default: false },
    json: { type: "boolean", default: false },
  },
});

const say = (line: string) => console.error(`chaos: ${line}`);

function usage(problem: string): never {
  console.error(`chaos: ${problem}\n${USAGE}`);
  process.exit(2);
}

function wholeNumber(name: string, text: string): number {
  const number = Number(text);
  return Number.isInteger(number) && number >= 0 ? number : usage(`--${name} ${text}: a whole number`);
}

function chosenFaults(): readonly Fault[] {
  return (
    options.fault?.map((wanted) => {
      const found = [...faults, ...delayFaults, ...plantedFaults].find(({ name }) => name === wanted);
      return found ?? usage(`there is no fault ${wanted}`);
    }) ?? (options.delays ? [...faults, ...delayFaults] : faults)
  );
}

/** The first round's seed is the run's own, so that `--seed S --rounds 1` plays any round again. */
const seedOf = (seed: number, index: number): number => (seed + Math.imul(index, 0x9e3779b1)) >>> 0;

/** How long everything may take to come back after it was switched off and on. */
const RESTART_MS_MAX = 90_000;

const rounds: Round[] = [];

/** Prints what was found so far, however the run ends. */
function sumUp(): void {
  if (rounds.length === 0) return;
  if (!options.json) console.log(`\n${table(rounds)}\n`);
  (options.json ? console.error : console.log)(lastLine(rounds));
}

async function run(): Promise<void> {
  const count = wholeNumber("rounds", options.rounds);
  const seed = wholeNumber("seed", options.seed ?? String(Math.floor(Math.random() * 2 ** 32)));
  const chosen = chosenFaults();

  const site = await openSite({
    isPaired: options.pairs,
    hasDevices: options.devices,
    hasDelays: options.delays,
    say,
  });

  const unready = await converge(site, RESTART_MS_MAX);
  if (unready !== undefined) {
    throw new Error(`the cluster does not get ready: ${unready}\n${await diagnose(site)}`);
  }

  say(`seed ${seed}`);
  process.once("exit", sumUp);

  for (let index = 0; index < count; index++) {
    const round = await runRound(site, seedOf(seed, index), chosen);
    rounds.push(round);
    console.log(options.json ? JSON.stringify(round) : roundLine(round, index + 1));
    if (isBroken(round)) await explain(site, round);
  }

  site.recording.stop();
  site.desk?.close();
  await site.rig.down();
}

/** Says what failed, and brings the machines back for the next round; without them there is none. */
async function explain(site: Site, round: Round): Promise<void> {
  const kinds = [
    ...(options.fault?.map((name) => `--fault ${name}`) ?? []),
    ...(site.isPaired ? ["--pairs"] : []),
    ...(site.desk ? ["--devices"] : []),
    ...(options.delays ? ["--delays"] : []),
  ];

  const again = ["--seed", round.seed, "--rounds 1", ...kinds].join(" ");
  for (const line of faultsOf(round, again)) say(line);
  say(await diagnose(site));
  await restart(site);

  const reason = await converge(site, RESTART_MS_MAX);
  if (reason !== undefined) throw new Error(`it does not come back, not even switched off and on: ${reason}`);
}

await requireMachines("chaos");

try {
  await run();
  process.exit(rounds.some(isBroken) ? 1 : 0);
} catch (error) {
  say(`failed: ${error instanceof Error ? error.message : String(error)}`);
  process.exit(1);
}
