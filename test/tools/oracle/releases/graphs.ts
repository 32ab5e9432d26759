// Generates a directory for three machines, with commands for it, from a seed. The seeds take the topics in turn.
//
// A deployment begins on m1, usually with the older release. After the upgrade it moves to its worker, and is brought back by
// a drain or a power cut.
import { createChoice } from "../../chaos/fault.ts";
import { createRandom } from "../../sim/clock.ts";
import type { Scenario, Step } from "../scenario.ts";
import { breaks, FIRST_BREAK_SEED } from "./breaks.ts";
import { createDraft, type Draft, filesOf } from "./draft.ts";
import { type Opening, topics } from "./topics.ts";

/** steps.ts has the notation of its steps. */
export interface Deployment extends Scenario {
  /** The list `load` of its flotilla.toml. */
  readonly loaded: readonly string[];
}

const STEPS_BEFORE_UPGRADE = 2;
const STEPS_ON_M1 = 4;

const drawSubject = ({ choice, root, subjects }: Draft): string =>
  choice.isTrue(0.4) ? root.name : choice.among(subjects);

/** Scripts often repeat a command. */
function drawCommand(draft: Draft, opening: Opening, previous: Step): Step {
  const { choice } = draft;
  if (/^(start|stop|restart) \w/.test(previous) && choice.isTrue(0.25)) {
    return previous;
  }

  const verbs = ["start", "start", "start", "stop", "stop", "restart"];
  const verb = choice.among(opening.avoidsApply ? verbs : [...verbs, "apply"]);
  return verb === "apply" ? verb : `${verb} ${drawSubject(draft)}`;
}

/** A command that changes nothing. It may name units that do not exist. */
function drawCheck({ choice, root }: Draft): Step {
  const released = choice.among([root.name, "new@.service", "new.service"]);
  const units = choice.among([
    root.name,
    `${root.name} new.service`,
    "{prefix}a* {prefix}new*",
    "{prefix}new*",
  ]);

  return choice.among([`rollout status --wait ${released}`, `ready --no-look --unit ${units}`]);
}

function createSteps(draft: Draft, opening: Opening, worker: string): Step[] {
  const { choice, root } = draft;
  const steps = [...opening.steps];

  // If it waits at first, more of its steps fall to the newer release.
  while (steps.length < STEPS_ON_M1) {
    if (!opening.isInherited && choice.isTrue(0.5)) {
      steps.unshift("wait");
    } else {
      steps.push(drawCommand(draft, opening, steps.at(-1)!));
    }
  }

  steps.splice(STEPS_BEFORE_UPGRADE, 0, "upgrade");

  if (opening.mayBeRemoved && choice.isTrue(0.6)) {
    steps.push(`${choice.among(["unload", "destroy"])} ${root.name}`, choice.among(["apply", "wait"]));
  } else {
    const next = choice.isTrue(0.45) ? drawCheck(draft) : drawCommand(draft, opening, steps.at(-1)!);
    steps.push(`move ${root.name} ${worker}`, next);
  }

  const removal = `${choice.among(["destroy", "destroy", "unload"])} ${drawSubject(draft)}`;
  return [...steps, "drain m2", "power-cut m3", removal];
}

export function generateDeployment(seed: number): Deployment {
  const choice = createChoice(createRandom(seed));
  const draft = createDraft(choice);

  const names = Object.keys(topics);
  const topic = Object.keys(breaks)[seed - FIRST_BREAK_SEED] ?? names[seed % names.length]!;
  const opening = { ...topics, ...breaks }[topic]!(draft);

  // The latest release drains one group at a time, so a drain gets the smaller share.
  const worker = opening.hasFailure ? "m3" : choice.among(["m2", "m3", "m3"]);

  return {
    name: `graph-${seed} (${topic})`,
    units: filesOf(draft, worker, false),
    hostUnits: filesOf(draft, worker, true),
    loaded: draft.parts.filter(({ isLoaded }) => isLoaded).map(({ name }) => name),
    steps: createSteps(draft, opening, worker),
  };
}
