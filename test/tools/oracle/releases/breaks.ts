// Breaks that a hunt before a release has found, and that the topics did not draw. Their seeds follow those of the topics,
// so that a new entry changes no other graph.
import { EXCLUSIVE } from "../scenario.ts";
import { addPart } from "./draft.ts";
import type { Topic } from "./topics.ts";

export const FIRST_BREAK_SEED = 1001;

/** A cold backup names the application as its handler. `apply` launches it again after a stop. */
const stoppedApplication: Topic = (draft) => {
  const sections = "[Install]\nWantedBy=multi-user.target\n";
  const { name } = addPart(draft, "wiki", "daemon", { sections });
  addPart(draft, "backup", "job", { hasTimer: true }).lines.push(`OnSuccess=${name}`);

  return { steps: ["apply", `start ${name}`, `stop ${name}`, "apply"] };
};

/** A release names the running target beside the changed service, which does not repeat the target's job. */
const releaseWithTarget: Topic = (draft) => {
  const front = addPart(draft, "front", "daemon");
  const task = addPart(draft, "task", "job", { isLoaded: true });
  const batch = addPart(draft, "batch", "target");
  batch.lines.push(`Wants=${front.name} ${task.name}`);

  return { steps: ["apply", "wait", `replace ${front.name} ${batch.name}`, "deploy --help"] };
};

/** An exclusive unit is submitted while the machine still runs its own. */
const submittedNamesake: Topic = (draft) => {
  addPart(draft, "twin", "daemon", { place: "own" });
  const { name } = addPart(draft, "twin", "daemon", { place: "m1", sections: EXCLUSIVE });

  return {
    steps: ["wait", `systemctl start ${name}`, "submit", `systemctl stop ${name}`],
    avoidsApply: true,
  };
};

/** `apply` launches a target that is loaded and already running, which does not repeat the target's job. */
const runningTarget: Topic = (draft) => {
  const task = addPart(draft, "task", "job", { isLoaded: true });
  const batch = addPart(draft, "batch", "target");
  batch.lines.push(`Wants=${task.name}`);

  return { steps: ["apply", `load ${batch.name}`, "wait", "apply"] };
};

export const breaks: Readonly<Record<string, Topic>> = {
  stoppedApplication,
  releaseWithTarget,
  submittedNamesake,
  runningTarget,
};
