import { loadavg } from "node:os";
import { createChoice } from "../chaos/fault.ts";
import { createRandom } from "../sim/clock.ts";
import { isPlanned } from "./alerts.ts";
import { deploy } from "./deploy.ts";
import { awaitBackup, findProblems, judge, Stuck } from "./judge.ts";
import { type Load, startLoad } from "./load.ts";
import type { Log } from "./log.ts";
import { persisting } from "./persisting.ts";
import type { Plan } from "./plan.ts";
import type { Violation } from "./rules.ts";
import { DB, isReplicated } from "./setup.ts";
import { closeSite, openSite, type Site, type SiteOptions } from "./site.ts";
import { repair } from "./steps/faults.ts";
import { rebuild } from "./steps/rebuild.ts";
import { rescue } from "./steps/rescue.ts";
import { startTraffic } from "./traffic.ts";

/** The results of all walks so far. */
export interface Tally {
  steps: number;
  readonly violations: Violation[];
}

interface WalkOptions extends Omit<SiteOptions, "note" | "report"> {
  readonly isVerbose: boolean;
  readonly log: Pick<Log, "print" | "record">;
  /** The command that repeats the first `steps` steps. */
  readonly replay: (steps: number) => string;
}

/** Plays a plan on new machines, until its end or until a service is stuck. */
export async function walk({ setup, turns }: Plan, tally: Tally, options: WalkOptions) {
  const { print, record } = options.log;
  const unprinted: string[] = [];
  const reported = new Set<string>();
  let number = 0;

  const flush = () => {
    for (const line of unprinted.splice(0)) console.log(`    ${line}`);
  };

  const note = (line: string) => {
    record(`    ${line}`);
    unprinted.push(line);
    if (options.isVerbose) flush();
  };

  const report: Site["report"] = (rule, message, count = 1) => {
    // A lasting condition is found after every step, but counts once.
    if (rule !== "lost_acks" && reported.has(message)) return;

    reported.add(message);
    tally.violations.push({ rule, message, count });
    flush();
    print(`FAIL ${rule}: ${message}\n     repeat: ${options.replay(Math.max(number, 1))}`);
  };

  const site = await openSite(setup, { ...options, note, report });
  let load: Load | undefined;
  try {
    await deploy(site);
    await judge(site);
    await awaitBackup(site);
    if (setup.hasShop) site.traffic = startTraffic(site.rig);
    if (isReplicated(setup)) load = await startLoad(site, print);

    const plays = turns.map(({ step, seed }, index) => ({
      step,
      turn: { site, choice: createChoice(createRandom(seed)), serial: index + 2 },
    }));
    await plays[0]?.step.prepare?.(plays[0].turn);

    for (const [index, { step, turn }] of plays.entries()) {
      const [began, next] = [Date.now(), plays[index + 1]];
      tally.steps++;
      note(`# step ${++number}: ${step.name} (host load ${loadavg()[0]!.toFixed(1)})`);

      const [failures, hadDefect] = [site.operator.failures(), site.defect !== undefined];
      for (const neighbour of site.neighbours) neighbour.mayLose = hadDefect || !isPlanned(step.name);
      await next?.step.prepare?.(next.turn);
      await step.run(turn);
      if (!step.isSelfContained || next?.step !== step) await judge(site, step.expectation?.(setup));

      if (!isPlanned(step.name) || hadDefect || site.operator.failures() > failures) {
        site.alerts.excuse(began, Date.now());
      }

      // A rebuilt or rescued cluster knows nothing of the notifications that were due.
      const isLastChance = !next || next.step === rebuild || next.step === rescue;
      await judgeAlerts(site, isLastChance);
      if (isLastChance) await judgeResolutions(site);

      const seconds = Math.round((Date.now() - began) / 1000);
      print(`step ${number}: ${step.name}, ${seconds} s, database on ${site.database.primary().name}`);
    }

    await load?.check();
    if (setup.engine === "sqlite" && site.checkedSnapshots === 0) {
      throw new Error("the judge has found no snapshot to check");
    }
  } catch (error) {
    if (error instanceof Stuck) report("stuck", error.message);
    flush();
    await diagnose(site, print);

    // A walk without steps would never end the run.
    if (!(error instanceof Stuck) || number === 0) throw error;
  } finally {
    load?.stop();
    await closeSite(site);
  }
}

async function judgeAlerts({ alerts, patienceS, report }: Site, isLastChance: boolean) {
  const silence = isLastChance && (await persisting(3 * patienceS, async () => alerts.missing()));
  if (silence) report("false_reports", silence);
  for (const problem of alerts.falseAlerts()) report("false_reports", problem);
}

async function judgeResolutions(site: Site) {
  await repair(site);

  const problem = await persisting(3 * site.patienceS, () =>
    findProblems(site).then((present) => site.alerts.unresolved(present).join("; ") || undefined, String),
  );
  if (problem) site.report("false_reports", problem);
}

async function diagnose({ operator, setup, neighbours }: Site, print: Log["print"]) {
  const details = isReplicated(setup) ? ["journal", "db@*", "--lines=8"] : ["why", DB];
  for (const args of [
    ["list-units"],
    details,
    ...neighbours.map(({ name }) => ["why", name]),
    ["events", "--since=2m"],
  ]) {
    const { stdout, stderr } = await operator.ask(...args);
    const lines = `${stdout}${stderr}`.trimEnd().split("\n").slice(-25);
    print([`$ flotillactl ${args.join(" ")}`, ...lines].map((line) => `  | ${line}`).join("\n"));
  }
}
