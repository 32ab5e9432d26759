import { volumeDirectory, volumePath } from "../../../../src/features/volumes/options.ts";
import type { World } from "../whole/world.ts";
import type { Definition } from "./definition.ts";
import type { Boot, SimulatedMachine } from "./machine.ts";

export const volumeMountedBy = ({ mount }: Definition): string | undefined =>
  mount?.what.startsWith(volumePath("")) ? mount.what.slice(volumePath("").length) : undefined;

/** Whether it is a mount of a volume that is not attached here. */
export function lacksDevice(definition: Definition, volumes: ReadonlySet<string>): boolean {
  const volume = volumeMountedBy(definition);
  return volume !== undefined && !volumes.has(volume);
}

/**
 * The script of an attach unit and its driver, in the simulator's language. It runs beside PID 1; each call of the driver
 * takes its time, and may fail, or hang until somebody kills it, before what it asked for has happened or after.
 */
export function runAttachScript(
  { id, slowness }: SimulatedMachine,
  { life, files, volumes, systemd }: Boot,
  { storage, random, trace, mutant }: World,
  { volume, released }: NonNullable<Definition["attaches"]>,
  verb: "attach" | "detach",
  isAlive: () => boolean,
  ended: (isDone: boolean) => void,
): void {
  const problem = `${volumeDirectory}/.${volume}.problem`;
  const wait = (ms: number, run: () => void) => life.clock.after(ms * slowness, () => isAlive() && run());

  const fail = (code: string, message: string, owner = ""): void => {
    trace(`${id}: cannot ${verb} volume ${volume}: ${code}: ${message}`);
    files.set(problem, `${code}\n${message}\n${owner}\n`);
    ended(false);
  };

  const call = <T>(what: string, act: () => T, next: (answer: T) => void): void => {
    const { isFailing, hangs, ms } = storage.conduct();
    if (hangs === "before") return;

    wait(random() * ms, () => {
      if (isFailing) return fail("driver-failed", `driver could not ${what}`);
      const answer = act();
      if (hangs !== "after") wait(random() * ms, () => next(answer));
    });
  };

  const take = (): void =>
    call(
      "attach",
      () => storage.attach(volume, id),
      (isDone) => {
        if (!isDone) return fail("volume-held", "somebody else has it by now");
        volumes.add(volume);
        ended(true);
      },
    );

  const attach = (): void =>
    call(
      "tell the owner",
      () => storage.owner(volume),
      (owner) => {
        if (owner === undefined || owner === id) return take();
        if (!released.includes(owner) && mutant !== "owner-disregarded") {
          return fail("volume-held", `nothing proves that ${owner} has released it`, owner);
        }

        call("detach", () => storage.detach(volume, owner, id), take);
      },
    );

  const detach = (): void => {
    const isBusy = [...systemd.cells()].some(({ copy }) => copy && volumeMountedBy(copy) === volume);
    if (isBusy) fail("volume-busy", "it is still mounted");
    else release();
  };

  const release = (): void =>
    call(
      "detach",
      () => storage.detach(volume, id, id),
      () => {
        volumes.delete(volume);
        ended(true);
      },
    );

  files.delete(problem);
  if (verb === "attach") attach();
  else detach();
}
