// The leader's loop for replica sets. It keeps calling the hook of each instance, remembers the reports, and proposes
// what the decisions make of them. decisions/hook-calls.ts chooses each call, and decisions/election.ts each change of
// the primary.

import { randomBytes } from "node:crypto";
import type { Decision, RequestCommand } from "../../core/cluster/command.ts";
import { isSameDefinition } from "../../core/cluster/state.ts";
import type { LeaderContext } from "../../core/leader/context.ts";
import type { ControllerHooks } from "../../core/leader/hooks.ts";
import { resultOf } from "../../core/leader/propose.ts";
import { agreeOn, createQueue, type LeaderComponent, type Verdict } from "../../core/leader/queue.ts";
import type { View } from "../../core/schedule/view.ts";
import { destroyCommand, orphans, withUsers } from "../../core/schedule/wanted.ts";
import { parseUnitName } from "../../core/unit/name.ts";
import type { Unit } from "../../core/unit/unit.ts";
import { describeError, FlotillaError } from "../../util/error.ts";
import { isDerived } from "../datasets/options/data.ts";
import { instancesOf, primaryUnitOf, templateOfPrimaryUnit } from "../datasets/options/replica-set.ts";
import {
  decideProgress,
  decideReplicaSet,
  firstElection,
  type Request,
  restartsAfter,
  type SetTask,
  silenceLimitsMs,
} from "./decisions/election.ts";
import { decideHookCall } from "./decisions/hook-calls.ts";
import { replicaSetOf } from "./decisions/hooks.ts";
import {
  activePlacement,
  connectionOf,
  type HookResult,
  nextHookResult,
  type SetSituation,
} from "./decisions/instances.ts";
import { type InstanceStatus, instanceStatusOf } from "./decisions/status.ts";
import { type HookReport, type HookVerb, hookCommandOf, primaryUnitsFor } from "./scripts.ts";

/** Calls the hooks of instances, and remembers their reports for as long as the instances run. */
interface HookCaller {
  situation(template: string): SetSituation;
  /** Calls a hook, and notes its report or its failure. */
  call(unit: string, verb: HookVerb): Promise<void>;
  /** Has the primary write a checkpoint. A failure only makes the switchover slower. */
  flush(unit: string): Promise<void>;
  forgetIfDown(unit: string): void;
}

function createHookCaller(context: LeaderContext): HookCaller {
  const { view, clock, controllers, log } = context;

  /** An entry is replaced when its instance stops, so that the answer to an earlier call is dropped. */
  const entries = new Map<string, { lastCall?: HookResult }>();

  const situation = (template: string): SetSituation => ({
    ...context.situation(),
    template,
    set: view.state.replicaSets.get(template),
    lastCall: (unit) => entries.get(unit)?.lastCall,
  });

  const ask = async (unit: string, verb: HookVerb): Promise<HookReport> => {
    const options = view.catalog.get(unit)?.flotilla.primary;
    const link = controllers.get(view.state.placements.get(unit)?.machine ?? "")?.link;
    if (!options || !link) throw new FlotillaError("machine-away", "the machine is not connected");

    const { epoch = 0, data, secret = "", seats } = view.state.replicaSets.get(options.template) ?? {};
    const environment = { unit, epoch, data: data ?? "", secret, disk: seats?.[unit]?.disk ?? "" };
    return link.callHook({ ...verb, ...environment, command: hookCommandOf(unit, options.hook) });
  };

  const noteConnections = (now: SetSituation): void => {
    const primary = now.lastCall(now.set?.primary ?? "");

    // The list of a primary that does not answer is old.
    if (primary?.failure !== undefined || primary?.report?.isClosed) return;

    for (const unit of instancesOf(now.template)) {
      const entry = entries.get(unit);
      if (entry?.lastCall && connectionOf(now, unit)) {
        entry.lastCall = { ...entry.lastCall, connectedMs: now.nowMs };
      }
    }
  };

  return {
    situation,
    call: async (unit, verb) => {
      const template = view.catalog.get(unit)?.flotilla.primary?.template ?? "";
      const entry = entries.get(unit) ?? {};
      entries.set(unit, entry);

      const [set, beganMs] = [view.state.replicaSets.get(template), clock.now()];
      const answer = await ask(unit, verb).catch((error: unknown) => describeError(error));
      if (entries.get(unit) !== entry) return;

      const before = entry.lastCall;
      entry.lastCall = nextHookResult(before, answer, { verb: verb.verb, set, beganMs, atMs: clock.now() });
      noteConnections(situation(template));

      if (entry.lastCall.failure !== undefined && entry.lastCall.failure !== before?.failure) {
        log("warning", entry.lastCall.failure, { unit });
      }

      context.observed(instancesOf(template));
      const isRebuilding = verb.verb === "follow" && entry.lastCall.report?.role === "rebuilding";

      // Only the first attempt makes an event.
      if (isRebuilding && entry.lastCall.report?.problem === undefined) {
        await context.propose({ kind: "replica-rebuilding", template, unit, method: verb.method });
      }
    },
    flush: async (unit) => {
      await ask(unit, { verb: "flush" }).catch((error) => log("info", describeError(error), { unit }));
    },
    forgetIfDown: (unit) => {
      if (!activePlacement(context.situation(), unit)) entries.delete(unit);
    },
  };
}

/** Calls the hooks of instances with PrimaryHook=, and elects their primaries. */
interface ReplicaSets extends LeaderComponent {
  situation(template: string): SetSituation;
  /** Undefined for a unit that is not an instance of a replica set. */
  statusOf(unit: string): InstanceStatus | undefined;
  /** The instance for which a restart of this unit waits. */
  restartsAfter(unit: string): string | undefined;
  /** The command that begins an election. Before a switchover, the primary writes a checkpoint, so that it stops quickly. */
  prepareElection(template: string, request: Request): Promise<Decision>;
}

const BACKOFF_MS = [100, 5_000] as const;

function createReplicaSets(context: LeaderContext): ReplicaSets {
  const { view, propose } = context;
  const templateOf = (unit: string) => view.catalog.get(unit)?.flotilla.primary?.template;
  const caller = createHookCaller(context);

  const situation = (template: string): SetSituation => ({
    ...caller.situation(template),
    seedFailure: elections.problem(template),
  });

  const ofInstance = <T>(unit: string, read: (now: SetSituation, unit: string) => T): T | undefined => {
    const template = templateOf(unit);
    return template === undefined || template === unit ? undefined : read(situation(template), unit);
  };

  const prepareElection = async (template: string, { seed, ...request }: Request): Promise<Decision> => {
    const { set, lastCall } = situation(template);
    if (set?.primary && request.target && !seed && !request.acceptsLoss) await caller.flush(set.primary);

    const promised = Math.max(...instancesOf(template).map((unit) => lastCall(unit)?.report?.promised ?? 0));
    const drawn = seed && { seed: { from: seed, data: randomHex(8), secret: randomHex(32) } };
    return {
      kind: "replica-elect",
      template,
      after: set?.epoch ?? 0,
      promised,
      request: { ...request, ...drawn },
    };
  };

  const seed = async (template: string, target: string): Promise<void> => {
    const [instance, placement] = [view.catalog.get(target), view.state.placements.get(target)];
    const link = context.controllers.get(placement?.machine ?? "")?.link;
    if (!instance || !placement || !link) {
      throw new FlotillaError("machine-away", "the machine is not connected");
    }

    const isWanted = (): boolean =>
      view.state.placements.get(target)?.generation === placement.generation &&
      decideReplicaSet(situation(template)).task?.do === "seed";

    while (isWanted()) {
      const { isDone, snapshot } = await link.stageLatest(instance, placement.generation);
      if (isDone && isWanted()) {
        return void resultOf(await propose(await prepareElection(template, firstElection(target, snapshot))));
      }
    }
  };

  const calls = createQueue<HookVerb>(context, {
    decide: (unit) => ofInstance(unit, decideHookCall) ?? {},
    perform: caller.call,
    backoffMs: BACKOFF_MS,
  });

  const elections = createQueue<SetTask>(context, {
    decide: (template) => decideReplicaSet(situation(template)),
    perform: async (template, task) => {
      if (task.do === "seed") return seed(template, task.target);

      resultOf(
        await propose(task.do === "agree" ? task.command : await prepareElection(template, task.request)),
      );
    },
    onProblem: (template) => context.observed(instancesOf(template)),
    backoffMs: BACKOFF_MS,
  });

  const recordedMs = new Map<string, number>();
  const progress = createQueue<Decision>(context, {
    decide: (template) => decideProgress(situation(template), recordedMs.get(template)),
    perform: async (template, command) => {
      resultOf(await propose(command));
      recordedMs.set(template, context.clock.now());
    },
    backoffMs: BACKOFF_MS,
  });

  const primaryUnits = createQueue(
    context,
    agreeOn(context, (now, template) => decidePrimaryUnits(now.view, template)),
  );

  return {
    situation,
    prepareElection,
    statusOf: (unit) => ofInstance(unit, instanceStatusOf),
    restartsAfter: (unit) => ofInstance(unit, restartsAfter),
    look: (units) => {
      const named = (unit: string) => replicaSetOf(view, unit) ?? templateOfDestroyed(view, unit) ?? [];
      const templates = new Set([...units].flatMap(named));
      const instances = [...templates].flatMap(instancesOf);
      for (const unit of instances) caller.forgetIfDown(unit);
      elections.look(templates);
      calls.look(instances);
      progress.look(templates);
      primaryUnits.look(templates);
    },
    end: () => {
      for (const queue of [calls, elections, progress, primaryUnits]) queue.end();
    },
  };
}

/** A destroyed instance is no longer in the catalog, but its primary unit is. */
function templateOfDestroyed({ state }: View, unit: string): string | undefined {
  const template = state.units.has(unit) ? undefined : parseUnitName(unit).template;
  return template !== undefined && state.units.has(primaryUnitOf(template)) ? template : undefined;
}

const randomHex = (bytes: number): string => randomBytes(bytes).toString("hex");

const derived = new WeakMap<Unit, readonly Unit[]>();

/** Keeps the primary unit and its parts as the instances define them. A revision counts once it has been verified. */
function decidePrimaryUnits(view: View, template: string): Verdict<RequestCommand> {
  const { units, replicaSets } = view.state;
  const name = primaryUnitOf(template);
  const instances = instancesOf(template).filter((unit) => view.catalog.get(unit)?.flotilla.primary);
  const left = instances.length === 0 && units.has(name) ? [name] : orphans(view);
  if (left.length > 0) return { task: destroyCommand(view, left) };

  const primary = replicaSets.get(template)?.primary;
  const source = view.catalog.get(instances.find((unit) => unit === primary) ?? instances[0] ?? "");
  if (!source || units.get(source.name)?.trial) return {};

  const wanted = derived.get(source) ?? primaryUnitsFor(source);
  derived.set(source, wanted);

  const desired = instances.some((unit) => units.get(unit)?.desired === "launched") ? "launched" : "inactive";

  const isChanged = ({ name, text, hash, attachments: files }: Unit): boolean => {
    const known = units.get(name);
    return !known || !isSameDefinition(known, { text, hash, files });
  };

  // The address script of a new release alone is no reason to interrupt an address.
  const isKept = (unit: Unit) =>
    units.has(unit.name) && !isDerived(unit.name) && !wanted.slice(0, 1).some(isChanged);

  const changed = wanted.filter((unit) => isChanged(unit) && !isKept(unit));
  if (changed.length > 0) {
    const submitted = changed.map(({ name, text, hash, attachments: files }) => ({
      name,
      text,
      hash,
      files,
    }));

    const again = withUsers(
      view,
      changed.map((unit) => unit.name),
    );
    return { task: { kind: "submit", units: submitted, desired, replace: true, again, wereGlobal: [] } };
  }

  const names = wanted
    .map((unit) => unit.name)
    .filter((unit) => !isDerived(unit) && units.get(unit)?.desired !== desired);
  return names.length > 0 ? { task: { kind: "set-desired", names, desired, again: [] } } : {};
}

declare module "../../core/leader/leader.ts" {
  interface Leader {
    readonly replicaSets: ReplicaSets;
  }
}

export const hooks: ControllerHooks = {
  controllers: [{ name: "replicaSets", watches: ["units"], create: createReplicaSets }],
  restartsAfter: ({ replicaSets }, unit) => replicaSets.restartsAfter(unit),
  silenceLimitsMs,
  // A primary unit has no failover target until the election has ended, which can be seconds before its lease expires.
  electsFailoverTarget: (unit) => Boolean(templateOfPrimaryUnit(unit)),
};
