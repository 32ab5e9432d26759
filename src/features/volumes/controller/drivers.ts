// Units on the machines attach and mount the volumes that have a driver. The leader follows these volumes through their
// life: it records each step as an event, and detaches an unused volume that a lost machine still has. creation.ts
// creates new volumes, and ../state/ownership.ts keeps the record.

import { isDeepStrictEqual } from "node:util";
import { awaitedMachines } from "../../../core/cluster/restore.ts";
import type { LeaderContext } from "../../../core/leader/context.ts";
import type { MachineController } from "../../../core/leader/machines/controller.ts";
import { proposeUntilTaken, resultOf } from "../../../core/leader/propose.ts";
import { type Concern, createQueue, type LeaderComponent } from "../../../core/leader/queue.ts";
import type { View } from "../../../core/schedule/view.ts";
import { describeError, FlotillaError } from "../../../util/error.ts";
import { volumeOfUnit } from "../options.ts";
import { questionOf, readVolumeProblem } from "../scripts/attach-unit.ts";
import { type DriverAnswer, type DriverQuestion, deadlineOf } from "../scripts/drivers.ts";
import { attached, leftOn, volumeOf } from "../state/ownership.ts";
import { createProvisioner } from "./creation.ts";

/** Delay before the first try, in milliseconds: if another machine gets the volume, its driver takes it from the old one. */
const WAIT_MS = 2_000;

/** The time after which an unobserved driver call has ended: its timeout on a clock that may be slow, plus a margin. */
const graceMs = (limitS: number): number => limitS * 1_100 + 10_000;

/** Delay after a try that failed, in milliseconds; doubled each time up to the second one. */
const BACKOFF_MS = [5_000, 300_000] as const;

/** Detaches unused volumes from lost machines, through their driver on another machine. */
function detachLeftovers(context: LeaderContext): Concern<string> {
  const { view, clock, propose, controllers, situation } = context;
  const { state } = view;

  /** When this leader began the last detachment of each volume. */
  const begunMs = new Map<string, number>();
  let round = 0;

  const detach = async (
    question: DriverQuestion,
    {
      owner,
      by,
      reportedOwner,
    }: { readonly owner: string; readonly by: string; readonly reportedOwner: string },
  ): Promise<void> => {
    const { volume } = question.driver;
    const { limitS } = question;
    const link = controllers.get(by)?.link;
    if (!link) throw notDetached(`machine ${by} is not connected`);

    // The machine ends the driver at this time by its own clock, so the next leader knows how long to wait.
    const until = deadlineOf(link, limitS);
    begunMs.set(volume, clock.now());

    const { detaching } = volumeOf(state, volume);
    if (detaching && detaching.owner !== owner) {
      await propose({ kind: "volume-detached", volume, owner: detaching.owner, by, problem: null });
    }

    if (detaching?.owner !== owner) {
      resultOf(await propose({ kind: "volume-detaching", volume, owner, by, limitS }));
    }

    const ended = await controllers
      .get(by)
      ?.link?.callDriver(question, { verb: "detach", owner: reportedOwner, until });
    if (ended?.kind === "done" || ended?.kind === "failed") await close(volume, by, ended);
  };

  /** Records the result. Rejects if the volume is still to be detached. */
  const close = async (volume: string, by: string, answer: DriverAnswer): Promise<void> => {
    const problem =
      answer.kind === "failed" ? { code: answer.code, message: answer.message, owner: null } : null;

    const { detaching, problem: known } = volumeOf(state, volume);
    const isKnown = detaching === null && isDeepStrictEqual(known, problem);
    const owner = detaching?.owner ?? null;

    if (problem === null || !isKnown) {
      resultOf(await propose({ kind: "volume-detached", volume, owner, by, problem }));
    }

    if (leftOn(state, volume) !== undefined) {
      throw notDetached(problem?.message ?? "the volume became unused again in the meantime");
    }
  };

  return {
    backoffMs: BACKOFF_MS,
    decide: (volume) => {
      const { detaching } = volumeOf(state, volume);
      const left = leftOn(state, volume) ?? detaching?.owner;
      if (left === undefined) return {};

      // After a restore the record may be old: the volume may be in use on that machine again.
      if (awaitedMachines(state).length > 0) return { againMs: BACKOFF_MS[0] };

      const { nowMs, electedMs } = situation();

      // A detachment may still be running, possibly one that an earlier leader began.
      const endsMs = detaching ? (begunMs.get(volume) ?? electedMs) + graceMs(detaching.limitS) : 0;
      return nowMs < endsMs ? { againMs: endsMs - nowMs } : { task: left, stableForMs: WAIT_MS };
    },
    perform: async (volume, left) => {
      const question = questionOf(view, volume);
      const found = question && (await findOwner(context, question, left, round++));
      if (!found) throw notDetached("no machine can determine the volume's owner");

      const { by, answer } = found;
      const reportedOwner = answer.kind === "done" ? answer.output : "";

      const isNamed = (id: string) =>
        id === reportedOwner || state.machines.get(id)?.address === reportedOwner;

      const owner = volumeOf(state, volume).released.find(isNamed);
      await (owner === undefined
        ? close(volume, by, answer)
        : detach(question, { owner, by, reportedOwner }));
    },
  };
}

const notDetached = (why: string): FlotillaError =>
  new FlotillaError("volume-left", `could not detach the volume: ${why}`);

interface OwnerAnswer {
  /** The machine whose driver answered. */
  readonly by: string;
  readonly answer: DriverAnswer;
}

/**
 * Asks the driver for the owner of a volume, on one machine after another until one answers. If none does, the first failure is
 * returned. The machine `left` is asked first, because it can best detach the volume itself; then some of the others, in turn.
 */
async function findOwner(
  context: LeaderContext,
  question: DriverQuestion,
  left: string,
  round: number,
): Promise<OwnerAnswer | undefined> {
  let failed: OwnerAnswer | undefined;
  for (const by of machinesToAsk(context, [left], round)) {
    const answer = await context.controllers.get(by)?.link?.callDriver(question, { verb: "owner" });
    if (answer?.kind === "done") return { by, answer };
    if (answer?.kind === "failed") failed ??= { by, answer };
  }

  return failed;
}

/** How many other machines are asked in each round, because some may be unable to answer. */
const OTHERS_MAX = 4;

/** The ready machines to ask, in order: those in `first`, then some others. Each round begins with those where the last one ended. */
export function machinesToAsk(
  { view, controllers }: LeaderContext,
  first: readonly string[],
  round: number,
): readonly string[] {
  const isReady = (id: string) => controllers.get(id)?.link !== undefined;
  const others = [...view.state.machines.keys()].filter((id) => isReady(id) && !first.includes(id));
  const from = others.length === 0 ? 0 : (round * OTHERS_MAX) % others.length;

  return [
    ...first.filter(isReady),
    ...[...others.slice(from), ...others.slice(0, from)].slice(0, OTHERS_MAX),
  ];
}

/** The step that each systemd state stands for: in the attach unit, in the mount, and in a unit that uses the mount. */
const stepNames: Readonly<Record<string, readonly [attach: string, mount: string, user: string]>> = {
  active: [attached, "mounted", "started"],
  inactive: ["detached", "unmounted", "stopped"],
  failed: ["not attached", "not mounted", "failed"],
};

/** Follows volumes with drivers: creates them, records each step, for the events, and detaches volumes from lost machines. */
export function createVolumes(context: LeaderContext): LeaderComponent {
  const { view, log, controllers } = context;

  /** The last state of each of these units on each machine. */
  const seen = new Map<string, string>();
  let isOver = false;

  const recordStep = async (volume: string, unit: string, machine: string, active: string, what: string) => {
    const { steps, problem: known } = volumeOf(view.state, volume);
    const isSame = steps[unit] === `${what} ${machine}`;
    const isFailed = volumeOfUnit(unit) !== undefined && active === "failed";
    const link = isFailed ? controllers.get(machine)?.link : undefined;
    const problem = (link && (await readVolumeProblem(link, volume))) ?? null;
    if (isSame && (!isFailed || isDeepStrictEqual(problem, known))) return;

    const step = { kind: "volume-step", volume, unit, machine, what, problem } as const;
    await proposeUntilTaken(context, step, () => seen.get(`${unit} ${machine}`) === active);
  };

  const observeOn = (
    machine: string,
    controller: MachineController,
    unit: string,
    { volume, rank }: VolumeUse,
  ): void => {
    const { state, text } = controller.units?.of(unit) ?? {};
    const key = `${unit} ${machine}`;
    const active = text === undefined ? undefined : state?.active;
    if (active === undefined || seen.get(key) === active) return;

    seen.set(key, active);
    const what = stepNames[active]?.[rank];
    if (what === undefined) return;

    // An inactive unit has stopped only if it was active on this machine before.
    const wasUp = volumeOf(view.state, volume).steps[unit] === `${stepNames["active"]?.[rank]} ${machine}`;
    if (active === "inactive" && !wasUp) return;

    recordStep(volume, unit, machine, active, what).catch((error) => {
      seen.delete(key);
      log("debug", describeError(error), { machine, unit });
    });
  };

  const look = (unit: string): void => {
    const found = volumeUseOf(view, unit);
    if (found) for (const [machine, controller] of controllers) observeOn(machine, controller, unit, found);
  };

  const provisioner = createProvisioner(context);
  const leftovers = createQueue(context, detachLeftovers(context));
  leftovers.look(view.state.volumes.keys());

  return {
    look: (units) => {
      if (isOver) return;

      for (const unit of units) look(unit);
      provisioner.look(units);
      leftovers.look([...units].flatMap((unit) => volumeOfUnit(unit) ?? []));
    },
    end: () => {
      isOver = true;
      provisioner.end();
      leftovers.end();
    },
  };
}

interface VolumeUse {
  readonly volume: string;
  /** 0: it attaches the volume · 1: it mounts the volume · 2: it needs the mount. */
  readonly rank: 0 | 1 | 2;
}

/** The volume that a unit attaches, mounts or needs. */
function volumeUseOf({ catalog }: View, unit: string): VolumeUse | undefined {
  const own = volumeOfUnit(unit);
  if (own !== undefined) return { volume: own, rank: 0 };

  const ofMount = (name: string) => catalog.get(name)?.volume?.driver?.volume;
  const mounted = ofMount(unit);
  if (mounted !== undefined) return { volume: mounted, rank: 1 };

  const needed = [...catalog.requirements(unit)].flatMap((name) => ofMount(name) ?? [])[0];
  return needed === undefined ? undefined : { volume: needed, rank: 2 };
}
