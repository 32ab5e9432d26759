// The leader controls each copy of a synchronous volume by orders to its machine, which answers with a report. This
// file sends the orders, repeats them, and keeps the latest reports for volumes.ts. Every copy has its own turn, so a
// dead machine delays no other.

import type { ClusterState } from "../../../core/cluster/state.ts";
import type { Leader } from "../../../core/leader/leader.ts";
import { createQueue, type LeaderComponent } from "../../../core/leader/queue.ts";
import type { MachineLink } from "../../../core/machine/link.ts";
import { describeError } from "../../../util/error.ts";
import { valuesOfKey } from "../../../util/key-lines.ts";
import { linkTo } from "../../datasets/controller/link.ts";
import type { FullReport, StoredCopy, VolumeSurvey } from "../decisions/observations.ts";
import { tickFields } from "../decisions/restored-copy.ts";
import { canGrowAhead } from "../decisions/size.ts";
import { currentReport, deletableCopies, type Order, orderFor } from "../decisions/transitions.ts";
import { encodeOrder, engineFile, listeners, parseReport, parseSurvey, watcherFile } from "../scripts.ts";
import type { SyncVolume } from "../state.ts";

const SURVEY_MS = 30_000;
const STEADY_MS = 5_000;

/** Orders are repeated sooner while they are new, or while the service is waiting. */
const CHANGING_MS = 500;

/** What was learned over one connection. */
interface Session {
  readonly link: MachineLink;
  readonly reports: Map<string, FullReport>;
  /** By volume: the epoch and size of the last order, how often it was sent, and when it is due again. */
  readonly turns: Map<string, { epoch: number; bytes: number; count: number; dueMs: number }>;
  installed?: Promise<unknown> | undefined;
  survey?: VolumeSurvey | undefined;
  surveyDueMs: number;
}

export interface Machines extends LeaderComponent {
  reportOf(name: string, machine: string): FullReport | undefined;
  /** Why the last order for a volume did not reach the machine. */
  problemOf(name: string, machine: string): string | undefined;
  surveyOf(machine: string): VolumeSurvey | undefined;
  /** Surveys all connected machines now. One that fails has no survey afterwards. */
  surveyAll(): Promise<void>;
  deleteCopy(copy: StoredCopy): Promise<void>;
}

/** `look` takes the names of volumes. `onAnswer` is called with those about which there is news. */
export function followMachines(leader: Leader, onAnswer: (names: Iterable<string>) => void): Machines {
  const { view, clock, controllers } = leader;
  const { syncVolumes, machines } = view.state;
  const sessions = new WeakMap<MachineLink, Session>();

  const sessionOf = (machine: string): Session | undefined => {
    const link = controllers.get(machine)?.link;
    if (!link || sessions.has(link)) return link && sessions.get(link);

    const session: Session = { link, reports: new Map(), turns: new Map(), surveyDueMs: 0 };
    sessions.set(link, session);

    listeners.set(link, () => {
      for (const turn of session.turns.values()) turn.dueMs = 0;
      orders.look([...session.turns.keys()].map((name) => `${name} ${machine}`));
    });
    return session;
  };

  const survey = async (session: Session): Promise<void> => {
    session.surveyDueMs = clock.now() + SURVEY_MS;

    const output = await run(leader, session, ["survey"]).catch((error) => {
      session.survey = undefined;
      throw error;
    });
    session.survey = parseSurvey(session.link.inventory.machineId, output);
    onAnswer(syncVolumes.keys());
  };

  const surveys = createQueue<() => Promise<void>>(leader, {
    perform: (_, task) => task(),
    decide: (machine) => {
      const session = sessionOf(machine);
      if (!session) return syncVolumes.size > 0 ? { againMs: STEADY_MS } : {};

      const againMs = session.surveyDueMs - clock.now();
      const cleanup = session.survey?.copies.map((copy) => cleanupOf(view.state, copy)).find(Boolean);
      if (againMs <= 0) return { task: () => survey(session) };
      if (!cleanup) return syncVolumes.size > 0 ? { againMs } : {};

      // An unmount may go on after the call has returned, so the next attempt waits.
      const waitMs = againMs - SURVEY_MS + CHANGING_MS;
      return waitMs > 0
        ? { againMs: waitMs }
        : { task: () => run(leader, session, cleanup).then(() => survey(session)) };
    },
  });

  const orders = createQueue<() => Promise<void>>(leader, {
    backoffMs: [CHANGING_MS, STEADY_MS],
    perform: (_, task) => task(),
    decide: (key) => {
      const [name = "", machine = ""] = key.split(" ");
      const [volume, session] = [syncVolumes.get(name), sessionOf(machine)];
      const order = volume && !volume.isUnconfirmed ? orderFor(volume, machine) : undefined;

      // The last survey may be older than a copy that now has to go down.
      if (!order && session?.turns.delete(name)) {
        session.reports.delete(name);
        session.surveyDueMs = 0;
      }

      if (!volume || !order) return {};

      // Nothing announces that a machine without units has become ready.
      if (!session) return { againMs: CHANGING_MS / 2 };

      const last = session.turns.get(name);
      if (last?.epoch === volume.epoch && last.dueMs > clock.now()) {
        return { againMs: last.dueMs - clock.now() };
      }

      const task = (): Promise<void> =>
        sendOrder(leader, session, name, volume, order).finally(() => {
          onAnswer([name]);
          surveys.look([machine]);
        });

      return { task };
    },
  });

  return {
    look: (names) => {
      for (const name of names) orders.look([...machines.keys()].map((machine) => `${name} ${machine}`));
      surveys.look(machines.keys());
    },
    end: () => {
      for (const queue of [orders, surveys]) queue.end();
    },
    reportOf: (name, machine) => sessionOf(machine)?.reports.get(name),
    problemOf: (name, machine) => orders.problem(`${name} ${machine}`),
    surveyOf: (machine) => sessionOf(machine)?.survey,
    surveyAll: async () => {
      const all = [...machines.keys()].flatMap((machine) => sessionOf(machine) ?? []);
      await Promise.all(
        all.map((session) => survey(session).catch((error) => leader.log("info", describeError(error)))),
      );
    },
    deleteCopy: async ({ machine, name, id }) =>
      void (await linkTo(leader, machine).runVolumeEngine(["delete", name, id])),
  };
}

async function run(
  leader: Leader,
  session: Session,
  args: readonly string[],
  input?: string,
): Promise<string> {
  // If /run is full, the script of an earlier connection still works. Without one, the call fails.
  session.installed ??= session.link.writeFiles([engineFile(), watcherFile()]).catch((error) => {
    session.installed = undefined;
    leader.log("info", describeError(error), { machine: session.link.inventory.machineId });
  });

  await session.installed;
  return session.link.runVolumeEngine(args, input);
}

async function sendOrder(
  leader: Leader,
  session: Session,
  name: string,
  volume: SyncVolume,
  order: Order,
): Promise<void> {
  const { clock, view } = leader;
  const { epoch, bytes } = volume;
  const last = session.turns.get(name);

  // A signal that arrives during the call lowers `dueMs`.
  const turn = {
    epoch,
    bytes,
    count: last?.epoch === epoch ? last.count + 1 : 1,
    dueMs: Number.POSITIVE_INFINITY,
  };

  const beganMs = clock.now();
  session.turns.set(name, turn);

  try {
    const seen = leader.syncVolumes.observe(name);
    const ticks = tickFields(order.peer && currentReport(volume, order.peer, seen), turn.count > 1);
    const input = encodeOrder(view.state, volume, order, canGrowAhead(name, volume, seen), ticks);
    const output = await run(leader, session, ["apply", name], input);

    // If the record is still the latest, the members have gone back in time. The machines' records then replace it.
    if (Number(valuesOfKey(output, "epoch")[0]) > epoch) {
      await leader.syncVolumes.change(name, volume, { isUnconfirmed: true });
    }

    const report = parseReport(output);
    session.reports.set(name, report);

    const isSteady = report.peerDisk === "current" && order.isMounted === (report.mount === "yes");
    const pauseMs = isSteady ? STEADY_MS : Math.min(STEADY_MS, CHANGING_MS * Math.ceil(turn.count / 3));

    // Orders run with the priority of the lease, so repeating them must not keep an overloaded machine busy.
    const loadPauseMs = turn.count > 2 ? Math.min(4 * (clock.now() - beganMs), SURVEY_MS) : 0;
    turn.dueMs = Math.min(turn.dueMs, clock.now() + Math.max(pauseMs, loadPauseMs));

    // A new or larger copy has taken some of the machine's room.
    if (last?.bytes !== bytes) session.surveyDueMs = 0;
  } catch (error) {
    session.reports.delete(name);
    turn.dueMs = 0;
    throw error;
  }
}

/** The arguments that take down or delete a copy that its volume no longer has. */
function cleanupOf(
  { syncVolumes }: ClusterState,
  { name, id, machine, isUp, record }: StoredCopy,
): string[] | undefined {
  const volume = syncVolumes.get(name);
  if (volume?.isUnconfirmed) return undefined;
  if (!isUp) {
    return volume && deletableCopies(volume).some((copy) => copy.id === id)
      ? ["delete", name, id]
      : undefined;
  }

  return volume && orderFor(volume, machine)
    ? undefined
    : ["down", name, String((volume ?? record)?.epoch ?? 0)];
}
