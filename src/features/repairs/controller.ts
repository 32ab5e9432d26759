// While a user's command works on the data of a stopped service, the service is reserved. This controller watches the
// machine until the command has ended. It then replicates the data that the command may have changed, and ends the
// reservation.

import type { ControllerHooks } from "../../core/leader/hooks.ts";
import type { Leader } from "../../core/leader/leader.ts";
import { resultOf } from "../../core/leader/propose.ts";
import { createQueue, type LeaderComponent } from "../../core/leader/queue.ts";
import { commandPrefix } from "../../core/lease/paths.ts";
import { isRunning } from "../../core/reconcile/plan.ts";
import { sleep } from "../../util/clock.ts";
import { describeError, FlotillaError } from "../../util/error.ts";
import { awaitFirstStandby } from "../datasets/controller/standbys.ts";
import { isCurrent } from "../datasets/decisions/replication.ts";
import { specOf } from "../datasets/decisions/spec.ts";
import { noteLastPlacement } from "../datasets/scripts/data-marks.ts";
import { unpreparedUnit } from "./decisions/hooks.ts";
import { outcomeKey, type Repair } from "./state.ts";

declare module "../../core/leader/leader.ts" {
  interface Leader {
    readonly repairs: RepairWatch;
  }
}

interface RepairWatch extends LeaderComponent {
  /** Notes that the client still waits to start its command. */
  keepAlive(unit: string, id: string): void;
}

const POLL_MS = 2_000;

/** How long a client may take to log in and start its command. */
const LOGIN_MS_MAX = 60_000;

/** How long the final snapshot waits for the files and gates of its units: if their installation fails, and if it is only slow. */
const FAILING_PREPARATION_MS_MAX = 60_000;
const PREPARATION_MS_MAX = 900_000;
const SAVE_ATTEMPTS_MAX = 5;
const SNAPSHOT_S_MAX = 3_600;

/**
 * Ends each repair after its command. The machine is asked, and not the client, so that a command outlasts a change of leader and a
 * killed client leaves nothing behind. Safety does not depend on the answer: see `beforePush`.
 */
function followRepairs(leader: Leader): RepairWatch {
  const { view, clock, controllers, propose } = leader;

  /** Until when the absence of each service's command means that it has not started yet. */
  const awaited = new Map<string, { readonly id: string; readonly untilMs: number }>();

  const keepAlive = (unit: string, id: string): void =>
    void awaited.set(unit, { id, untilMs: clock.now() + LOGIN_MS_MAX });

  const nextPollMs = new Map<string, number>();

  const watchCommand = async (unit: string, { id }: Repair): Promise<void> => {
    const { link, units } = controllers.get(view.homeOf(unit) ?? "") ?? {};
    nextPollMs.set(unit, clock.now() + POLL_MS);
    if (awaited.get(unit)?.id !== id) keepAlive(unit, id);
    if (!link || !units) return;

    if ((await link.states([`${commandPrefix}${id}-watch.service`])).some(isRunning)) {
      awaited.set(unit, { id, untilMs: 0 });

      // The command may be the first to write here, which a failover must know.
      await noteLastPlacement(leader, link, units, unit);
    } else if (clock.now() >= (awaited.get(unit)?.untilMs ?? 0)) {
      resultOf(await propose({ kind: "repair-save", unit, id }));
    }
  };

  const finish = async (unit: string, { id, units }: Repair): Promise<void> => {
    const problems: string[] = [];
    for (const owner of units.filter((one) => specOf(view.catalog, one).isManaged)) {
      await saveAcrossConnections(leader, unit, owner).catch((error) => problems.push(describeError(error)));
    }

    for (const problem of problems) {
      leader.log("warning", `the writes of a command were not saved: ${problem}`, { unit });
    }

    resultOf(await propose({ kind: "repair-end", unit, id, problems }, outcomeKey(id)));
  };

  const queue = createQueue<Repair>(leader, {
    backoffMs: [POLL_MS, 5_000],
    decide: (unit) => {
      const task = view.state.repairs.get(unit);
      if (!task) {
        for (const map of [awaited, nextPollMs]) map.delete(unit);
        return {};
      }

      const againMs = task.phase === "running" ? (nextPollMs.get(unit) ?? 0) - clock.now() : 0;
      return againMs > 0 ? { againMs } : { task };
    },
    perform: (unit, repair) => (repair.phase === "running" ? watchCommand : finish)(unit, repair),
  });

  return { ...queue, keepAlive };
}

/** A stopped service takes no later snapshot, so one that a lost connection has interrupted is repeated. */
async function saveAcrossConnections(leader: Leader, service: string, owner: string): Promise<void> {
  const currentLink = () => leader.controllers.get(leader.view.homeOf(service) ?? "")?.link;
  for (let attempt = 1; ; attempt++) {
    const link = currentLink();
    try {
      return await saveData(leader, service, owner);
    } catch (error) {
      // The machine's controller may not have noticed the loss yet.
      await sleep(leader.clock, POLL_MS);
      if (currentLink() === link || attempt === SAVE_ATTEMPTS_MAX) throw error;
    }
  }
}

/** Flushes and replicates the dataset of `owner`, which is the repaired service or a unit that it requires. */
async function saveData(leader: Leader, service: string, owner: string): Promise<void> {
  const { view, clock } = leader;
  const machine = view.state.machines.get(view.homeOf(service) ?? "");
  const notSaved = (message: string): FlotillaError => new FlotillaError("repair-not-saved", message);

  const untilPrepared = async () => {
    for (const sinceMs = clock.now(); ; await sleep(clock, 100)) {
      if (!machine || !view.state.repairs.has(service)) throw notSaved(`${service} has left its machine`);

      const unprepared = unpreparedUnit(leader.situation(), service);
      const { link, units } = leader.controllers.get(machine.id) ?? {};
      if (unprepared === undefined && link && units) return { machine, link, units };

      const problem = leader.controllers.get(machine.id)?.unitProblem(unprepared ?? service);
      if (clock.now() - sinceMs >= (problem ? FAILING_PREPARATION_MS_MAX : PREPARATION_MS_MAX)) {
        throw notSaved(
          `${unprepared ?? service} is not ready on its machine${problem ? `: ${problem}` : ""}`,
        );
      }
    }
  };

  const home = await untilPrepared();
  await noteLastPlacement(leader, home.link, home.units, owner);

  const dataset = view.state.newestData.get(owner);

  // An empty directory has no record.
  if (!dataset) return;

  const { directory, protection, backupUnit, finalBackupUnits, standby } = specOf(view.catalog, owner);
  if (protection === "snapshots" && !isCurrent(view, owner, dataset)) {
    throw notSaved(`the latest data of ${owner} were not restored`);
  }

  if (directory !== undefined) await home.link.flushData(directory);
  if (protection !== "snapshots") return;

  const by = owner === service ? finalBackupUnits[0] : backupUnit;
  if (by === undefined) throw notSaved(`${owner} can be saved only while it runs`);

  await awaitFirstStandby(leader, owner);
  if (standby && !view.state.newestData.get(owner)?.copy) throw notSaved(`${owner} has no standby`);

  await untilPrepared();
  await leader.backup(home.machine, by, { do: "run" }, SNAPSHOT_S_MAX);
}

export const hooks: ControllerHooks = {
  controllers: [{ name: "repairs", watches: ["units"], create: followRepairs }],
};
