// The unit of a Compose container remains active after exit status 0, because it may be a job that has completed. But a server
// also exits with 0 when it is told to stop. This controller has the machine turn that into a failure of the unit, so that
// everything else treats it like a crash. It also records the end of a container that systemd does not restart.

import type { Command } from "../../../core/cluster/command.ts";
import type { Placement } from "../../../core/cluster/state.ts";
import { statusOn } from "../../../core/leader/decisions/status.ts";
import type { Leader } from "../../../core/leader/leader.ts";
import { resultOf } from "../../../core/leader/propose.ts";
import { createQueue, type LeaderComponent, type Verdict } from "../../../core/leader/queue.ts";
import { awaitChange } from "../../../core/leader/watchers.ts";
import { wantedOn } from "../../../core/reconcile/wanted.ts";
import { statusStableMs } from "../../../core/unit/status.ts";
import type { Unit } from "../../../core/unit/unit.ts";
import { isRecordedJob } from "../../containers/scripts/job.ts";
import { kindByPorts } from "../../containers/scripts/servers.ts";
import { refOf } from "../decisions/health.ts";
import { healthFailureOf } from "../state.ts";

export interface EndedContainers extends LeaderComponent {
  /** Waits until the states of these units show whether their containers are down. */
  settle(units: readonly string[]): Promise<void>;
}

/** The examinations of a unit since it entered its present state. */
interface Examination {
  readonly state: string;
  count: number;
  dueMs: number;
}

/** The reason is stored, and identifies the record. */
const ENDED = "its container has ended";

/** A server usually listens soon after its start. The pause doubles while it does not. */
const PAUSE_MS_FIRST = 1_000;
const PAUSE_MS_MAX = 300_000;

const SETTLE_MS_MAX = 10_000;

const healthChange = (placement: Placement, isHealthy: boolean): Command => ({
  kind: "health",
  held: refOf(placement),
  isHealthy,
  counts: false,
  reason: isHealthy ? "the unit is running" : ENDED,
});

export function watchEndedContainers(leader: Leader): EndedContainers {
  const { view, clock, controllers, watchers, situation, propose } = leader;
  const { state, catalog } = view;
  const examinations = new Map<string, Examination>();
  const over = new AbortController();

  const seenOf = (name: string) => controllers.get(view.homeOf(name) ?? "")?.units?.of(name);

  /** A job may listen too, such as one with a debugger. It rarely does so and also has ports, a check or a dependant. */
  const mayServe = (unit: Unit): boolean => {
    const kind = kindByPorts(unit);
    if (kind) return kind !== "server";

    return unit.flotilla.health !== undefined || catalog.followers(unit.name).size > 0;
  };

  const isDue = (name: string): boolean =>
    (examinations.get(name)?.dueMs ?? Number.POSITIVE_INFINITY) <= clock.now();

  const examine = async (unit: Unit, { machine }: Placement, examination: Examination): Promise<void> => {
    const isRunning = seenOf(unit.name)?.state?.sub === "running";
    const isServer = await controllers.get(machine)?.link?.examineContainer(unit);
    const pauseMs = Math.min(PAUSE_MS_FIRST * 2 ** examination.count++, PAUSE_MS_MAX);

    examination.dueMs = isRunning && !isServer ? clock.now() + pauseMs : Number.POSITIVE_INFINITY;
    watchers.touch([unit.name]);
  };

  const decideExamination = (unit: Unit, placement: Placement): Verdict<() => Promise<void>> => {
    const seen = seenOf(unit.name);
    const sub = seen?.state?.sub;
    const isRunning = sub === "running";
    const isOpen = unit.mayComplete
      ? sub === "exited" || (isRunning && mayServe(unit))
      : sub === "exited" && isRecordedJob(catalog, unit);
    if (!isOpen) return {};

    const present = `${placement.generation} ${sub} ${seen?.state?.sinceUs}`;
    const known = examinations.get(unit.name);

    // That a container which listens is a server is a guess. It must fail neither a short job nor a release.
    const dueMs = isRunning ? clock.now() + (unit.flotilla.minHealthyMs ?? 0) : 0;
    const examination = known?.state === present ? known : { state: present, count: 0, dueMs };
    examinations.set(unit.name, examination);
    if (isRunning && state.units.get(unit.name)?.trial) return {};
    if (!isDue(unit.name)) return { againMs: examination.dueMs - clock.now() };

    // After an upgrade, the unit may still lack the step that makes it fail.
    const wanted = wantedOn(view, placement.machine, unit.name);
    const isInstalled = wanted.kind === "launched" && wanted.dropIn === seen?.dropIn;
    return isInstalled ? { task: () => examine(unit, placement, examination) } : {};
  };

  const decide = (name: string): Verdict<() => Promise<void>> => {
    const [unit, placement, record] = [catalog.get(name), state.placements.get(name), state.units.get(name)];
    if (!unit?.compose?.service || !placement || record?.desired !== "launched") {
      examinations.delete(name);
      return {};
    }

    const { code, state: status } = statusOn(situation(), name, placement.machine);
    if (unit.isOneshot) return code === "running" ? decideExamination(unit, placement) : {};

    const isRecorded = healthFailureOf(state, name)?.reason === ENDED;
    const agree = (isHealthy: boolean) => async () =>
      void resultOf(await propose(healthChange(placement, isHealthy)));

    if (code === "running") {
      // A health check ends the record of the present start by itself. Rollouts and proxies also heed that of an earlier start.
      const isOutdated = state.ailments.get(name)?.reason === ENDED && !(isRecorded && unit.flotilla.health);
      const isBack = isOutdated && statusOn(situation(), name, placement.machine, leader).code === "running";
      return isBack ? { task: agree(true) } : decideExamination(unit, placement);
    }

    // The failure of a release has events of its own.
    if (isRecorded || record.trial || (code !== "process-failed" && code !== "exited")) return {};

    const isToRun = wantedOn(view, placement.machine, name).kind === "launched";
    return isToRun ? { task: agree(false), stableForMs: statusStableMs[status] } : {};
  };

  const queue = createQueue(leader, { decide, perform: (_, task) => task() });

  const isSettled = (name: string): boolean => {
    const { active, sub } = seenOf(name)?.state ?? {};
    return (
      !catalog.get(name)?.mayComplete || (active !== "deactivating" && !(sub === "exited" && isDue(name)))
    );
  };

  return {
    look: queue.look,
    settle: async (units) => {
      const waiting = { clock, watchers, signal: over.signal };
      await awaitChange(waiting, units, SETTLE_MS_MAX, () => units.every(isSettled) || undefined);
    },
    end: () => {
      over.abort();
      queue.end();
    },
  };
}
