// The controller that keeps each machine's store in step with the units: it lists the store, copies missing artifacts
// from another machine, installs them, and removes unused ones. ../decisions/delivery.ts chooses each step.

import pLimit from "p-limit";
import type { MachineRecord } from "../../../core/cluster/state.ts";
import type { LeaderContext } from "../../../core/leader/context.ts";
import type { ControllerHooks, WatchSubject } from "../../../core/leader/hooks.ts";
import { createQueue, type LeaderComponent } from "../../../core/leader/queue.ts";
import { definitionOn } from "../../../core/schedule/view.ts";
import {
  type ArtifactFacts,
  type ArtifactUse,
  decideDelivery,
  isUrgent,
  useOf,
} from "../decisions/delivery.ts";
import type { ArtifactStore } from "../scripts/store.ts";
import { createFailures, RETRY_MS } from "./failures.ts";
import { createInventory, type Task } from "./inventory.ts";
import { createUploads } from "./uploads.ts";
import { type ArtifactUses, createArtifactUses, RESERVED_MS } from "./uses.ts";

declare module "../../../core/leader/context.ts" {
  interface LeaderServices {
    /** Left out where machines have no file system, as in the simulator. */
    readonly artifactStore?: ((machine: MachineRecord) => ArtifactStore) | undefined;
  }
}

/** Keeps the artifacts of all definitions on the machines that may need them, and removes the others. */
export interface Artifacts extends LeaderComponent {
  look(keys: Iterable<string>, subject?: WatchSubject): void;
  readonly uses: ArtifactUses;
  facts(): ArtifactFacts;
  storeOf(machine: string): ArtifactStore;
  /** Why the last attempt to bring the artifact to the machine failed. */
  problem(machine: string, hash: string): unknown;
  /** Why the contents of the machine cannot be listed. */
  listProblem(machine: string): string | undefined;
  /** Forgets the problems of an artifact, and reads the contents of `machine` again. */
  retry(hash: string, machine?: string): void;
  /** Whether an artifact of the unit's group is on its way to the machine. A start does not wait for a failed delivery. */
  isAwaited(unit: string, machine: string): boolean;
}

/** Each transfer and each login costs the leader processor time. */
const TASKS_AT_ONCE = 2;

export function createArtifacts(context: LeaderContext, onProgress: () => void): Artifacts {
  const { view, clock, controllers } = context;
  const uses = createArtifactUses(context);
  const inventory = createInventory(context);
  const failures = createFailures(context, inventory.facts);
  const { problem } = failures;

  // A start may wait for a listing, a removal and its own artifacts, so these never wait for other transfers.
  const lanes = {
    list: pLimit(TASKS_AT_ONCE),
    urgent: pLimit(TASKS_AT_ONCE),
    other: pLimit(TASKS_AT_ONCE),
  };

  const electedMs = clock.now();

  const decide = (machine: MachineRecord): Task | undefined => {
    const [{ id }, needed, facts] = [machine, uses.all(), inventory.facts()];
    const stored = facts.artifactsByMachine.get(id);
    if (!stored) {
      return needed.length > 0 || clock.now() - electedMs >= RESERVED_MS ? { do: "list" } : undefined;
    }

    const hash = uses.unusedAmong([...stored.keys()]).find((one) => failures.mayRemove(id, one));
    if (hash !== undefined) return { do: "remove", hash };

    const tasks = needed
      .filter(({ artifact }) => failures.mayDeliver(id, artifact.hash))
      .flatMap((use) => decideDelivery(facts, use, machine, failures.sourcesFor(id)) ?? []);
    return tasks.find((task) => isUrgent(view, task, id)) ?? tasks[0];
  };

  const perform = (id: string, task: Task): Promise<void> => {
    const lane = "artifact" in task && !isUrgent(view, task, id) ? "other" : "urgent";
    return lanes[task.do === "list" ? "list" : lane](async () => {
      // A client may have asked for the file while the task waited.
      if (task.do !== "remove" || uses.unusedAmong([task.hash]).length > 0) await inventory.perform(id, task);
    });
  };

  const queue = createQueue<Task>(context, {
    decide: (id) => {
      const machine = view.state.machines.get(id);
      if (!machine || !controllers.get(id)?.link || !context.artifactStore) return {};

      const task = decide(machine);
      return task ? { task } : { againMs: RETRY_MS };
    },
    perform: async (id, task) => {
      try {
        await perform(id, task);
        failures.succeed(id, task);
      } catch (error) {
        if (task.do === "list") throw error;
        failures.fail(id, task, error);
      }

      lookAtAll();
    },
    onProblem: onProgress,
  });

  const lookAtAll = (): void => {
    queue.look(view.state.machines.keys());
    onProgress();
  };

  return {
    ...{ uses, problem, facts: inventory.facts, storeOf: inventory.storeOf, end: queue.end },
    look: (keys, subject) => {
      if (subject === "machines") queue.look(keys);
      else if ([...keys].filter(uses.update).length > 0) lookAtAll();
    },
    listProblem: queue.problem,
    retry: (hash, machine) => {
      failures.forget(hash);
      if (machine !== undefined) inventory.forget(machine);
      lookAtAll();
    },
    isAwaited: (name, id) => {
      const machine = view.state.machines.get(id);
      if (uses.isEmpty() || !machine || !context.artifactStore || queue.problem(id)) return false;

      const needed = view.catalog.group(name).flatMap((unit) => useOf(definitionOn(view, unit, id)));

      const isComing = (use: ArtifactUse): boolean =>
        !inventory.isInstalled(id, use) &&
        !problem(id, use.artifact.hash) &&
        (inventory.isUnknown(id, use, queue.problem) || !!decideDelivery(inventory.facts(), use, machine));

      return needed.some(isComing);
    },
  };
}

declare module "../../../core/leader/leader.ts" {
  interface Leader {
    readonly artifacts: Artifacts;
  }
}

const delivery = "its artifact";

export const hooks: ControllerHooks = {
  controllers: [
    {
      name: "artifacts",
      watches: ["units", "machines"],
      create: (leader) =>
        createArtifacts(leader, () => queueMicrotask(() => leader.startOrder.look([delivery]))),
    },
    { name: "uploads", create: createUploads },
  ],
  awaitedDelivery: ({ artifacts }, step, unit, machine) =>
    step === "start" && artifacts.isAwaited(unit, machine) ? delivery : undefined,
};
