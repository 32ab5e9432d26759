import type { Command } from "commander";
import type { RebootPlanAnswer, RebootsAnswer } from "../../api/contract/reboot.ts";
import { sleep } from "../../clock.ts";
import { FlotillaError } from "../../error.ts";
import { atLeast, type DataLossOptions, dataLossOption } from "../arguments/change-options.ts";
import { exitCodeOf, exitCodes, usageError } from "../exit.ts";
import { tellOnInterrupt } from "../interruption.ts";
import { callMachine } from "../output/machine-name.ts";
import { print, showProgress } from "../output/terminal.ts";
import { openSession, type Session } from "../session.ts";
import { findMachine } from "./find-machine.ts";

interface Options extends DataLossOptions {
  readonly rolling?: boolean;
  readonly ifNeeded?: boolean;
  readonly interrupt?: boolean;
  readonly dryRun?: boolean;
  readonly status?: boolean;
  readonly cancel?: boolean;
  readonly block: boolean;
  readonly timeout?: number;
  readonly json?: boolean;
}

const pollMs = 1_000;
/** How long the cluster may be out of reach, in milliseconds: the endpoint itself may be on the machine that reboots. */
const SILENCE_MS_MAX = 900_000;

const toJson = (value: unknown): string => JSON.stringify(value, null, 2);
const listOf = (machines: readonly Parameters<typeof callMachine>[0][]): string =>
  machines.map(callMachine).join(", ");

async function reboot(given: readonly string[], options: Options, command: Command): Promise<void> {
  const { status, cancel, rolling = false, ifNeeded = false, json } = options;
  if (!status && !cancel && given.length === 0 && !rolling)
    throw usageError(
      "name the machines to reboot, or say --rolling for all",
      "--dry-run says what it would do",
    );
  const session = await openSession(command);
  const { client } = session;
  if (cancel) {
    await client.cancelReboots();
    return print("No more machines are rebooted after the present one");
  }
  if (status) {
    const answer = await client.reboots();
    return print(json ? toJson(answer) : describeStatus(answer).join("\n"));
  }
  const known = given.length > 0 ? (await client.machines()).machines : [];
  const ids = [...new Set(given.map((name) => findMachine(known, name).id))];
  if (ifNeeded) showProgress("machines are asked whether they need a reboot");
  const plan = await client.rebootPlan(ids.length > 0 ? ids : undefined, ifNeeded);
  if (options.dryRun) return print(json ? toJson(plan) : describePlan(plan).join("\n"));
  if (plan.machines.length === 0) return print(json ? toJson(plan) : "No machine needs a reboot");
  const machines = plan.machines.map(({ machine }) => machine);
  await client.reboot({
    machines: machines.map(({ id }) => id),
    mayInterrupt: options.interrupt,
    acceptDataLoss: options.acceptDataLoss,
  });
  if (!options.block) return print(`Triggered reboot of ${listOf(machines)}`);
  const limitMs = options.timeout === undefined ? Number.POSITIVE_INFINITY : options.timeout * 1000;
  const goesOn = "the reboots go on; flotillactl machine reboot --cancel ends them after the present machine";
  const last = await tellOnInterrupt(goesOn, follow(session, limitMs, !json));
  if (json) print(toJson(last));
}

/** Waits until no machine is left, and prints each that is done. Throws if the cluster has stopped before. */
async function follow({ client, clock }: Session, limitMs: number, isTold: boolean): Promise<RebootsAnswer> {
  const deadlineMs = clock.now() + limitMs;
  let heardMs = clock.now();
  let told = 0;
  for (;;) {
    const answer = await client.reboots().catch((error: unknown) => {
      const isPassing = [exitCodes.unreachable, exitCodes.noQuorum].some(
        (code) => code === exitCodeOf(error),
      );
      if (!isPassing || clock.now() - heardMs > SILENCE_MS_MAX) throw error;
      return undefined;
    });
    if (answer) {
      heardMs = clock.now();
      const { turn, round } = answer;
      for (const machine of round?.done.slice(told) ?? [])
        if (isTold) print(`Machine ${callMachine(machine)} rebooted`);
      told = round?.done.length ?? 0;
      if (!round?.isOn && (!turn || turn.isLock)) {
        showProgress(undefined);
        if (!round?.stopped) return answer;
        throw new FlotillaError("reboots-stopped", `no more machines are rebooted: ${round.stopped}`, {
          hint: "once all is well, ask again: flotillactl cluster status says what is not",
        });
      }
    }
    showProgress(answer ? describeStatus(answer)[0] : "no member answers; waiting for one");
    if (clock.now() >= deadlineMs)
      throw new FlotillaError("timed-out", `machines are still being rebooted after ${limitMs / 1000} s`, {
        hint: "they go on: flotillactl machine reboot --status shows how far they are",
      });
    await sleep(clock, pollMs);
  }
}

const steps = {
  leaving: "its units move away",
  rebooting: "it reboots",
  settling: "it is back, and all has to be well again",
} as const;

function describeStatus({ turn, round, waitsFor }: RebootsAnswer): string[] {
  const waits = waitsFor === null ? "" : ` (${waitsFor})`;
  const now = turn
    ? `${callMachine(turn.machine)}: ${steps[turn.step]}${turn.isLock ? ", as its updater asks" : ""}${waits}`
    : round?.isOn
      ? `The next machine waits${waits}`
      : "No machine is being rebooted";
  if (!round) return [now];
  return [
    now,
    ...(round.done.length > 0 ? [`done: ${listOf(round.done)}`] : []),
    ...(round.left.length > 0 ? [`${round.isOn ? "to come" : "not rebooted"}: ${listOf(round.left)}`] : []),
    ...(round.stopped === null ? [] : [`stopped: ${round.stopped}`]),
  ];
}

function describePlan({ machines, obstacle }: RebootPlanAnswer): string[] {
  if (machines.length === 0) return ["No machine needs a reboot"];
  return [
    ...machines.flatMap(({ machine, need, groups }) => [
      `${callMachine(machine)}${need === null ? "" : `: ${need}`}`,
      ...groups.map(({ units, to, reason }) =>
        to
          ? `  ${units.join(", ")} -> ${callMachine(to)}`
          : `  needs --interrupt: ${reason?.replaceAll("\n", "\n  ")}`,
      ),
      ...groups.flatMap(({ dataLoss = [] }) =>
        dataLoss.map((loss) => `  needs --interrupt or --accept-data-loss: ${loss}`),
      ),
    ]),
    ...(obstacle === null ? [] : [`Not now: ${obstacle}`]),
  ];
}

export function registerReboot(machine: Command): void {
  machine
    .command("reboot")
    .argument("[machine...]", "names, addresses, ids or beginnings of ids")
    .description("reboot machines one after the other, without their units: each when all is well again")
    .option("--rolling", "every machine, unless some are named")
    .option("--if-needed", "only machines that need it, as their distributions say")
    .option("--interrupt", "units that no other machine takes go down with theirs, instead of ending it")
    .addOption(dataLossOption())
    .option("--dry-run", "print the order, and what would move where now")
    .option("--status", "print how far it is")
    .option("--cancel", "reboot no more machines after the present one")
    .option("--no-block", "return as soon as it is asked for")
    .option("--timeout <seconds>", "wait at most this long; the reboots go on", atLeast(0))
    .option("--json", "print the answer as one JSON object")
    .addHelpText(
      "after",
      "\nA machine's units move away first, as with flotillactl machine drain, and nothing moves back by itself. The first\n" +
        "trouble ends it: a machine that stays away, a unit that is not well, members that would be no majority.",
    )
    .action(reboot);
}
