// Judges one step of a life by what the service's program has acknowledged, and by what it reads. Pure.
import { isOutage, LIMITS_S, type Life, type State, type Step, stateAfter } from "./lives.ts";

/** The program has acknowledged a write, and has then read all its writes. */
export interface Answer {
  readonly machine: string;
  /** The visits of one round overlap, so neither needs to see the other's write. */
  readonly round: number;
  readonly atMs: number;
  readonly written: string;
  readonly read: readonly string[];
}

export interface Command {
  readonly line: string;
  readonly isSuccess: boolean;
  readonly output: string;
}

export interface Observation {
  readonly step: Step;
  /** The service's name before the step. */
  readonly name: string;
  readonly beganMs: number;
  readonly commands: readonly Command[];
  readonly answers: readonly Answer[];
  /** The machines on which it answered after the step. */
  readonly serving: readonly string[];
  /** The machine of a shared step, if the service was placed there. */
  readonly struck?: string | undefined;
  /** When the last copy before an outage began, according to the cluster. */
  readonly copiedMs?: number | undefined;
  /** The machines that had files before an adoption. */
  readonly sources?: readonly string[];
  /** The output of `flotillactl why`, if the service is down. */
  readonly why?: string;
}

/** What the earlier steps mean for the next one. */
export interface Ledger {
  readonly state: State;
  readonly serving: readonly string[];
  /** The acknowledged writes that the service must have, oldest first. */
  readonly owed: readonly Omit<Answer, "read">[];
  /** Set while a failover may still show: a stopped service reveals its loss only at the next start. */
  readonly failover?: { readonly copiedMs: number } | undefined;
}

export interface Violation {
  readonly rule: "lost-writes" | "down" | "refused" | "false-success" | "two-copies";
  readonly message: string;
}

export const emptyLedger: Ledger = { state: "absent", serving: [], owed: [] };

export const mentions = (text: string, name: string): boolean => new RegExp(`\\b${name}\\b`).test(text);

/** Returns why this loss is not allowed, if it is not. */
function objectToLoss(
  { limitS }: Life,
  { step, beganMs }: Observation,
  failover: Ledger["failover"],
  lost: Ledger["owed"],
): string | undefined {
  const [fromMs, toMs] = [lost[0]!.atMs, lost.at(-1)!.atMs];

  // The step begins with a backup, so it may undo only its own writes.
  if (step === "restore" && fromMs >= beganMs) return undefined;
  if (failover === undefined) return "nothing allowed a loss";
  if (limitS === null) return "it states no limit";
  if (toMs - fromMs > limitS * 1000) return `its limit is ${limitS} s`;
  return fromMs < failover.copiedMs ? "some are older than its last copy" : undefined;
}

function judgeWrites(
  life: Life,
  ledger: Ledger,
  observation: Observation,
): Pick<Ledger, "owed" | "failover"> & { readonly violations: Violation[] } {
  const { step, struck, copiedMs = 0, serving } = observation;
  const violations: Violation[] = [];
  let { owed, failover } = ledger;
  if (isOutage(step) && struck !== undefined && life.hasCopies) failover ??= { copiedMs };

  for (const { read, ...write } of observation.answers) {
    const present = new Set(read);
    const lost = owed.filter(({ round, written }) => round < write.round && !present.has(written));

    if (lost.length > 0) {
      const objection = objectToLoss(life, observation, failover, lost);
      const spanS = Math.round((lost.at(-1)!.atMs - lost[0]!.atMs) / 1000);
      const message = `on ${write.machine}, it lacks ${lost.length} of ${owed.length} writes (${spanS} s); ${objection}`;
      if (objection !== undefined) violations.push({ rule: "lost-writes", message });

      owed = owed.filter((one) => !lost.includes(one));
      failover = undefined;
    }

    owed = [...owed, write];
  }

  const isOver = !isOutage(step) && serving.length > 0;
  return { owed, failover: isOver ? undefined : failover, violations };
}

/** Only the first command of a step can have a reason to fail, and it must name what it protects. */
function isJustified(life: Life, { step, name, sources = [] }: Observation, { output }: Command): boolean {
  if (step === "adopt-ambiguous") return sources.every((machine) => mentions(output, machine));
  if (step === "rename") return mentions(output, name);
  return ["move", "drain", "reboot"].includes(step) && !life.hasCopies && mentions(output, name);
}

function judgeRefusals(life: Life, observation: Observation): Violation[] {
  return observation.commands
    .filter(
      (command, index) => !command.isSuccess && !(index === 0 && isJustified(life, observation, command)),
    )
    .map(({ line, output }) => ({ rule: "refused", message: `${line} failed:\n${output.trim()}` }));
}

function judgeSuccess(life: Life, ledger: Ledger, observation: Observation): Violation[] {
  const { step, commands, serving, struck } = observation;
  const violation = (message: string): Violation[] => [{ rule: "false-success", message }];

  if (serving.length > 0 && stateAfter(step, ledger.state) !== "running") {
    return violation(`it answers on ${serving}, although it should not run`);
  }

  if (!commands[0]?.isSuccess) return [];
  if (step === "adopt-ambiguous") return violation("apply chose between the files of two machines");

  const left = step === "move" ? ledger.serving[0] : step === "drain" && life.hasCopies ? struck : undefined;
  return left !== undefined && serving.includes(left) ? violation(`it still runs on ${left}`) : [];
}

/** Returns why the service must not be down, if it must not. */
function objectToWait(life: Life, { step, struck, why = "" }: Observation): string | undefined {
  if (!isOutage(step) || struck === undefined) return "its machine is up";
  if (life.hasCopies && life.limitS === LIMITS_S.ample) return "its limit allows a failover";

  // The events name every machine that the service has used.
  const [reason = ""] = why.split("Recent events:");
  if (!reason.split("\n").some((line) => mentions(line, struck) && mentions(line, "data"))) {
    return `why does not say that its data are on ${struck}`;
  }

  return life.hasCopies && !reason.includes("data accept-loss")
    ? "why does not say how to fail it over"
    : undefined;
}

function judgePresence(life: Life, state: State, observation: Observation): Violation[] {
  const { serving, why = "" } = observation;
  if (serving.length > 1) return [{ rule: "two-copies", message: `it answers on ${serving.join(" and ")}` }];

  const objection = state === "running" && serving.length === 0 ? objectToWait(life, observation) : undefined;
  return objection === undefined
    ? []
    : [{ rule: "down", message: `it is down, but ${objection}:\n${why.trim()}` }];
}

export function judge(
  life: Life,
  ledger: Ledger,
  observation: Observation,
): { readonly ledger: Ledger; readonly violations: readonly Violation[] } {
  const state = stateAfter(observation.step, ledger.state);
  const { violations, ...writes } = judgeWrites(life, ledger, observation);

  const refusals = judgeRefusals(life, observation);

  return {
    ledger: { state, serving: observation.serving, ...writes },
    violations: [
      // Two copies would otherwise report each other's writes in every round.
      ...violations.slice(0, 1),
      ...refusals,
      ...judgeSuccess(life, ledger, observation),
      ...(refusals.length > 0 ? [] : judgePresence(life, state, observation)),
    ],
  };
}
