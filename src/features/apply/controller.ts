// An apply is a series of requests from flotillactl, which may die halfway. The leader therefore admits each apply,
// notes whether its client is still alive, and lets a later one take over from a silent one. decisions/admission.ts has
// the rules.

import type { Command } from "../../core/cluster/command.ts";
import { statusOn } from "../../core/leader/decisions/status.ts";
import type { Controller, ControllerHooks } from "../../core/leader/hooks.ts";
import type { Leader } from "../../core/leader/leader.ts";
import { resultOf } from "../../core/leader/propose.ts";
import { FlotillaError } from "../../util/error.ts";
import {
  decideAdmission,
  interruptedBy,
  isMigrating,
  type MigrationFacts,
  unfinishedMigrations,
} from "./decisions/admission.ts";
import type { AdmittedApply, Apply } from "./state.ts";

declare module "../../core/leader/leader.ts" {
  interface Leader {
    readonly applies: Applies;
  }
}

/**
 * Admits one apply at a time for each unit. Admissions are replicated, but the clients' signs of life are not, so each leader counts
 * their silence anew. Safety does not depend on that time: the commands of a superseded apply are refused.
 */
interface Applies {
  /** Returns the apply to wait for, or undefined once this one is admitted. */
  begin(apply: Apply): Promise<AdmittedApply | undefined>;
  /** Records a sign of life, and returns the migrations to wait for. @throws FlotillaError `apply-superseded` */
  renew(id: string): readonly string[];
  finish(id: string): Promise<void>;
  /** Runs a request of an apply, whose command has this idempotency key. */
  serve<T>(id: string, key: string, work: () => Promise<T>): Promise<T>;
  /** @throws FlotillaError `apply-superseded`, `migration-running` */
  check(command: Command, key: string): void;
}

const factsOf = (leader: Leader): MigrationFacts => ({
  ...leader.situation(),
  isAwaitingTurn: leader.startOrder.isAwaitingTurn,
  isSlowToStart: (unit) =>
    statusOn(leader.situation(), unit, leader.view.homeOf(unit), leader).code === "slow-start",
});

function createApplies(leader: Leader): Applies & Controller {
  const { view, clock, inTurn, propose } = leader;
  const electedMs = clock.now();
  const heardMs = new Map<string, number>();
  const requests = new Set<{ readonly id: string; readonly key: string }>();
  const silenceMsOf = (id: string): number => clock.now() - (heardMs.get(id) ?? electedMs);

  const hearFrom = (id: string): AdmittedApply => {
    const apply = view.state.applies.get(id);
    if (!apply) {
      throw new FlotillaError("apply-superseded", "another apply has taken over the units of this one", {
        hint: "this client was silent for too long, or the other used --take-over; flotillactl diff shows what differs now",
      });
    }

    heardMs.set(id, clock.now());
    return apply;
  };

  return {
    begin: (apply) =>
      inTurn(async () => {
        const admission = decideAdmission(view.state.applies.values(), apply, silenceMsOf);
        if ("rival" in admission) return admission.rival;

        resultOf(await propose({ kind: "apply-begin", apply, ...admission }));
        for (const id of admission.superseded) heardMs.delete(id);
        hearFrom(apply.id);
        return undefined;
      }),
    renew: (id) => unfinishedMigrations(factsOf(leader), hearFrom(id)),
    finish: (id) =>
      inTurn(async () => {
        if (view.state.applies.has(id)) resultOf(await propose({ kind: "apply-end", id }));
        heardMs.delete(id);
      }),
    serve: (id, key, work) => {
      hearFrom(id);
      const request = { id, key };
      requests.add(request);
      return work().finally(() => requests.delete(request));
    },
    check: (command, key) => {
      const request = [...requests].find((one) => one.key === key);
      if (!request || hearFrom(request.id).isTakingOver) return;

      const facts = factsOf(leader);
      const running = interruptedBy(view, command).find((unit) => isMigrating(facts, unit));
      if (running) throw new FlotillaError("migration-running", "the job is still running", { at: running });
    },
    end: () => heardMs.clear(),
  };
}

export const hooks: ControllerHooks = {
  controllers: [{ name: "applies", create: createApplies }],
  checkProposal: ({ applies }, command, key) => applies.check(command, key),
};
