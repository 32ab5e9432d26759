import type { LeaderContext } from "../../../core/leader/context.ts";
import { describeError, FlotillaError } from "../../../util/error.ts";
import {
  activePlacement,
  connectionOf,
  type HookResult,
  nextHookResult,
  type SetSituation,
} from "../decisions/instances.ts";
import { instancesOf } from "../options/primary.ts";
import { hookCommandOf } from "../scripts/derived-units.ts";
import type { HookReport, HookVerb } from "../scripts/primary-hook.ts";

/** Calls the hooks of instances, and remembers their reports for as long as the instances run. */
interface Hooks {
  situation(template: string): SetSituation;
  /** Calls a hook, and notes its report or its failure. */
  call(unit: string, verb: HookVerb): Promise<void>;
  /** Has the primary write a checkpoint. A failure only makes the switchover slower. */
  flush(unit: string): Promise<void>;
  forgetIfDown(unit: string): void;
}

export function createHooks(context: LeaderContext): Hooks {
  const { view, clock, controllers, log } = context;
  /** An entry is replaced when its instance stops, so that the answer to an earlier call is dropped. */
  const entries = new Map<string, { heard?: HookResult }>();

  const situation = (template: string): SetSituation => ({
    ...context.situation(),
    template,
    set: view.state.replicaSets.get(template),
    heard: (unit) => entries.get(unit)?.heard,
  });
  const ask = async (unit: string, verb: HookVerb): Promise<HookReport> => {
    const options = view.catalog.get(unit)?.flotilla.primary;
    const link = controllers.get(view.state.placements.get(unit)?.machine ?? "")?.link;
    if (!options || !link) throw new FlotillaError("machine-away", "the machine is not connected");
    const { epoch = 0, data, secret = "", seats } = view.state.replicaSets.get(options.template) ?? {};
    const order = { unit, epoch, data: data ?? "", secret, disk: seats?.[unit]?.disk ?? "" };
    return link.callHook({ ...verb, ...order, command: hookCommandOf(unit, options.hook) });
  };
  const noteConnections = (now: SetSituation): void => {
    const primary = now.heard(now.set?.primary ?? "");
    // The list of a primary that does not answer is old.
    if (primary?.failure !== undefined || primary?.report?.isClosed) return;
    for (const unit of instancesOf(now.template)) {
      const entry = entries.get(unit);
      if (entry?.heard && connectionOf(now, unit)) entry.heard = { ...entry.heard, connectedMs: now.nowMs };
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
      const before = entry.heard;
      entry.heard = nextHookResult(before, answer, { verb: verb.verb, set, beganMs, atMs: clock.now() });
      noteConnections(situation(template));
      if (entry.heard.failure !== undefined && entry.heard.failure !== before?.failure)
        log("warning", entry.heard.failure, { unit });
      context.observed(instancesOf(template));
      const isRebuilding = verb.verb === "follow" && entry.heard.report?.role === "rebuilding";
      // Only the first attempt makes an event.
      if (isRebuilding && entry.heard.report?.problem === undefined)
        await context.propose({ kind: "replica-rebuilding", template, unit, method: verb.method });
    },
    flush: async (unit) => {
      await ask(unit, { verb: "flush" }).catch((error) => log("info", describeError(error), { unit }));
    },
    forgetIfDown: (unit) => {
      if (!activePlacement(context.situation(), unit)) entries.delete(unit);
    },
  };
}
