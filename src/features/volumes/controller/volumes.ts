import type { LeaderContext } from "../../../core/leader/context.ts";
import type { MachineController } from "../../../core/leader/machines/controller.ts";
import { proposeUntilTaken } from "../../../core/leader/propose.ts";
import { createQueue, type Part } from "../../../core/leader/queue.ts";
import type { View } from "../../../core/schedule/view.ts";
import { describeError } from "../../../util/error.ts";
import { volumeOfUnit } from "../options/volume.ts";
import { readVolumeProblem } from "../scripts/attachment.ts";
import { attached, volumeOf } from "../state/volumes.ts";
import { detachLeftovers } from "./leftovers.ts";

/** Words for systemd's states: of a unit that attaches the volume, of its mount, and of a unit that uses the mount. */
const words: Readonly<Record<string, readonly [attach: string, mount: string, user: string]>> = {
  active: [attached, "mounted", "started"],
  inactive: ["detached", "unmounted", "stopped"],
  failed: ["not attached", "not mounted", "failed"],
};

/** Follows volumes with drivers: records each step, for the events, and detaches volumes from lost machines. */
export function createVolumes(context: LeaderContext): Part {
  const { view, log, controllers } = context;
  /** The last state of each of these units on each machine. */
  const seen = new Map<string, string>();
  let isOver = false;

  const tell = async (volume: string, unit: string, machine: string, active: string, what: string) => {
    const { steps, problem: known } = volumeOf(view.state, volume);
    const isSame = steps[unit] === `${what} ${machine}`;
    const isFailed = volumeOfUnit(unit) !== undefined && active === "failed";
    const link = isFailed ? controllers.get(machine)?.link : undefined;
    const problem = (link && (await readVolumeProblem(link, volume))) ?? null;
    if (isSame && (!isFailed || JSON.stringify(problem) === JSON.stringify(known))) return;
    const step = { kind: "volume-step", volume, unit, machine, what, problem } as const;
    await proposeUntilTaken(context, step, () => seen.get(`${unit} ${machine}`) === active);
  };
  const lookOn = (
    machine: string,
    controller: MachineController,
    unit: string,
    { volume, rank }: Below,
  ): void => {
    const { state, text } = controller.units?.of(unit) ?? {};
    const key = `${unit} ${machine}`;
    const active = text === undefined ? undefined : state?.active;
    if (active === undefined || seen.get(key) === active) return;
    seen.set(key, active);
    const what = words[active]?.[rank];
    if (what === undefined) return;
    // An inactive unit that was not up there before is no news.
    const wasUp = volumeOf(view.state, volume).steps[unit] === `${words["active"]?.[rank]} ${machine}`;
    if (active === "inactive" && !wasUp) return;
    tell(volume, unit, machine, active, what).catch((error) => {
      seen.delete(key);
      log("debug", describeError(error), { machine, unit });
    });
  };
  const look = (unit: string): void => {
    const found = volumeBelow(view, unit);
    if (found) for (const [machine, controller] of controllers) lookOn(machine, controller, unit, found);
  };
  const leftovers = createQueue(context, detachLeftovers(context));
  leftovers.look(view.state.volumes.keys());
  return {
    look: (units) => {
      if (isOver) return;
      for (const unit of units) look(unit);
      leftovers.look([...units].flatMap((unit) => volumeOfUnit(unit) ?? []));
    },
    end: () => {
      isOver = true;
      leftovers.end();
    },
  };
}

interface Below {
  readonly volume: string;
  /** 0: it attaches the volume · 1: it mounts the volume · 2: it needs the mount. */
  readonly rank: 0 | 1 | 2;
}

/** The volume that a unit attaches, mounts or needs. */
function volumeBelow({ catalog }: View, unit: string): Below | undefined {
  const own = volumeOfUnit(unit);
  if (own !== undefined) return { volume: own, rank: 0 };
  const ofMount = (name: string) => catalog.get(name)?.volume?.driver?.volume;
  const mounted = ofMount(unit);
  if (mounted !== undefined) return { volume: mounted, rank: 1 };
  const needed = [...catalog.requirements(unit)].flatMap((name) => ofMount(name) ?? [])[0];
  return needed === undefined ? undefined : { volume: needed, rank: 2 };
}
