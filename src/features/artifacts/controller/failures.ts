import type { LeaderContext } from "../../../core/leader/context.ts";
import { describeError } from "../../../util/error.ts";
import { type ArtifactFacts, type ArtifactTask, sourceOf } from "../decisions/delivery.ts";
import { titleOf } from "../options.ts";
import type { Task } from "./inventory.ts";

export const RETRY_MS = 30_000;

/** After copies from so many machines have failed, the fault is presumed to be at the receiver. */
const SOURCES_MAX = 3;

/** A removal fails while something outside the cluster uses the bundle, which may last for good. */
const REMOVAL_RETRY_MS_MAX = 3_600_000;

/** Remembers which deliveries and removals have failed on each machine, and when to try them again. */
export function createFailures({ view, clock, log }: LeaderContext, facts: () => ArtifactFacts) {
  const problems = new Map<string, { readonly error: unknown; readonly untilMs: number }>();
  const removals = new Map<string, { readonly pauseMs: number; readonly untilMs: number }>();
  const sources = new Map<string, readonly string[]>();

  const sourcesFor = (machine: string): readonly string[] => sources.get(machine) ?? [];

  const postponeRemoval = (machine: string, hash: string, error: unknown): void => {
    const key = `${machine} ${hash}`;
    const last = removals.get(key);
    if (!last) log("info", `cannot remove sha256:${hash} yet: ${describeError(error)}`, { machine });

    const pauseMs = Math.min(last ? 2 * last.pauseMs : RETRY_MS / 2, REMOVAL_RETRY_MS_MAX);
    removals.set(key, { pauseMs, untilMs: clock.now() + pauseMs });
  };

  const failDelivery = (machine: string, task: ArtifactTask, error: unknown): void => {
    if (task.do === "copy") {
      const failed = [...sourcesFor(machine), task.from];
      const next = sourceOf(facts().artifactsByMachine, task.hash, failed);
      if (next && !failed.includes(next.from) && failed.length < SOURCES_MAX) {
        return void sources.set(machine, failed);
      }
    }

    sources.delete(machine);
    const key = `${machine} ${task.artifact.hash}`;
    if (!problems.has(key)) {
      log("warning", `cannot store ${titleOf(task.artifact)}: ${describeError(error)}`, { machine });
    }

    problems.set(key, { error, untilMs: clock.now() + RETRY_MS });
  };

  const isDue = (entry: { readonly untilMs: number } | undefined): boolean =>
    (entry?.untilMs ?? 0) <= clock.now();

  return {
    /** The sources from which the machine's latest copies have failed. */
    sourcesFor,
    /** A failed copy is no problem while another source is left to try. */
    problem: (machine: string, hash: string): unknown => problems.get(`${machine} ${hash}`)?.error,
    mayDeliver: (machine: string, hash: string): boolean => isDue(problems.get(`${machine} ${hash}`)),
    mayRemove: (machine: string, hash: string): boolean => isDue(removals.get(`${machine} ${hash}`)),
    fail: (machine: string, task: Exclude<Task, { do: "list" }>, error: unknown): void =>
      task.do === "remove" ? postponeRemoval(machine, task.hash, error) : failDelivery(machine, task, error),
    succeed: (machine: string, task: Task): void => {
      if ("artifact" in task) problems.delete(`${machine} ${task.artifact.hash}`);
      if (task.do === "remove") removals.delete(`${machine} ${task.hash}`);
      if (task.do === "install") sources.delete(machine);
    },
    forget: (hash: string): void => {
      for (const machine of view.state.machines.keys()) problems.delete(`${machine} ${hash}`);
    },
  };
}
