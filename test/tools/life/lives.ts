// Generates a service, and the steps of its life, from a seed.
import { type Choice, createChoice } from "../chaos/fault.ts";
import { createRandom } from "../sim/clock.ts";

const KINDS = [
  "redis-template",
  "postgresql-template",
  "state-directory",
  "dynamic-user",
  "package",
  "package-without-user",
  "compose-volume",
  "compose-bind",
] as const;

export type Kind = (typeof KINDS)[number];

/** `adopt` finds files on one machine, and `adopt-ambiguous` on two. */
export type OwnStep =
  "apply" | "adopt" | "adopt-ambiguous" | "stop" | "start" | "move" | "rename" | "restore" | "destroy";

/** These happen to a machine, and so to all services of a batch. */
const SHARED_STEPS = ["drain", "reboot", "partition", "power-cut"] as const;

export type SharedStep = (typeof SHARED_STEPS)[number];

/** `recover` ends a partition or a power cut. */
export type Step = OwnStep | SharedStep | "recover";

export type State = "running" | "stopped" | "absent";

export interface Life {
  readonly seed: number;
  readonly kind: Kind;
  readonly hasCopies: boolean;
  /** The loss that its files allow in a failover. */
  readonly limitS: number | null;
  /** Its steps before the first shared step, between each two, and after the last. */
  readonly periods: readonly (readonly OwnStep[])[];
}

/** Lives that share a cluster. */
export interface Batch {
  readonly lives: readonly Life[];
  readonly sharedSteps: readonly SharedStep[];
}

/** No failover fits into the tight limit, because the lease alone is longer. Every one fits into the ample limit. */
export const LIMITS_S = { tight: 8, ample: 300 };

/** Seeds 1 to 50 have the same shared steps, and so on. A seed therefore has the same life in any company. */
export const SEEDS_PER_BLOCK = 50;

export const isCompose = ({ kind }: Pick<Life, "kind">): boolean => kind.startsWith("compose");
export const isTemplate = ({ kind }: Pick<Life, "kind">): boolean => kind.endsWith("template");
export const isOutage = (step: Step): boolean => step === "partition" || step === "power-cut";

export function stateAfter(step: Step, before: State): State {
  if (step === "stop") return "stopped";
  if (step === "destroy") return "absent";
  return ["apply", "adopt", "adopt-ambiguous", "start", "restore"].includes(step) ? "running" : before;
}

function chooseStep(choice: Choice, state: State, hasCopies: boolean): OwnStep {
  const restore: OwnStep[] = hasCopies ? ["restore"] : [];
  if (state === "absent") return "apply";
  if (state === "stopped") return choice.among(["start", "start", "move", "move", "destroy", ...restore]);
  return choice.among(["stop", "stop", "move", "move", "rename", "destroy", ...restore]);
}

export function generateLife(seed: number): Life {
  const choice = createChoice(createRandom(seed));
  const kind = KINDS[seed % KINDS.length]!;

  // A Compose project with a volume always has a standby.
  const hasCopies = choice.isTrue(0.45) || isCompose({ kind });
  const limitS = choice.among([null, null, LIMITS_S.tight, LIMITS_S.ample, LIMITS_S.ample]);

  const isAdoptable = !isCompose({ kind }) && kind !== "postgresql-template";
  const first: OwnStep = isAdoptable ? choice.among(["apply", "apply", "adopt", "adopt-ambiguous"]) : "apply";

  let state: State = "running";
  const periods = Array.from({ length: SHARED_STEPS.length + 1 }, (_, period) => {
    const steps: OwnStep[] = period === 0 ? [first] : [];
    const add = (step: OwnStep): void => {
      steps.push(step);
      state = stateAfter(step, state);
    };

    add(chooseStep(choice, state, hasCopies));

    // Most services run during a shared step. All run in the end, because only then do they show what they have lost.
    const isRevived = period === SHARED_STEPS.length || choice.isTrue(0.45);
    if (state !== "running" && isRevived) add(state === "stopped" ? "start" : "apply");
    return steps;
  });

  return { seed, kind, hasCopies, limitS, periods };
}

const blockOf = ({ seed }: Life): number => Math.ceil(seed / SEEDS_PER_BLOCK);

function sharedStepsOf(block: number): SharedStep[] {
  const random = createRandom(block);
  const ranks = new Map(SHARED_STEPS.map((step) => [step, random()]));
  return SHARED_STEPS.toSorted((a, b) => ranks.get(a)! - ranks.get(b)!);
}

/** Services without copies get a cluster of their own, because one of them would justify the refusal of every drain and reboot. */
export const batchesOf = (lives: readonly Life[]): Batch[] =>
  [...new Set(lives.map(blockOf))]
    .flatMap((block) =>
      [true, false].map((hasCopies) => ({
        lives: lives.filter((life) => blockOf(life) === block && life.hasCopies === hasCopies),
        sharedSteps: sharedStepsOf(block),
      })),
    )
    .filter((batch) => batch.lives.length > 0);

export const describeLife = ({ seed, kind, hasCopies, limitS }: Life): string =>
  `seed ${seed} (${kind}, ${hasCopies ? "copies" : "no copies"}, ${limitS ? `limit ${limitS} s` : "no limit"})`;
