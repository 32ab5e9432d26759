import { isProcess } from "../machine/cell.ts";
import { overridePath } from "../machine/definition.ts";
import type { SimulatedMachine } from "../machine/machine.ts";
import { isolate, loseFor } from "./cutting.ts";
import { crashMember, type SimulatedMember, startMember, stopMember } from "./member.ts";
import type { Stage } from "./stage.ts";
import type { World } from "./world.ts";

export function powerCut(machine: SimulatedMachine, forMs: number, { clock }: World): void {
  machine.powerOff();
  clock.after(2_000 + forMs, () => machine.powerOn());
}

/** Nobody mends it: the others have to do without one of them. */
export function breakDown(machine: SimulatedMachine, all: readonly SimulatedMachine[], world: World): void {
  if (all.some(({ isKeptOff }) => isKeptOff)) return;

  world.trace(`${machine.id} breaks down for good`);
  machine.powerOff();
  machine.isKeptOff = true;
}

/** A machine that is back at once, as a container is, and is soon cut off. */
export function powerBlink(machine: SimulatedMachine, afterMs: number, { members, world }: Stage): void {
  machine.powerOff();
  world.clock.after(300, () => machine.powerOn());
  world.clock.after(afterMs, () => isolate(machine, members, world));
}

/** A person changes a unit on one machine, where it is seen from the next boot on: it would escape the fence. */
export function override(machine: SimulatedMachine, unit: string, { clock, trace }: World): void {
  trace(`operator: systemctl edit ${unit} on ${machine.id}`);
  machine.powerOff();
  machine.etc.set(overridePath(unit), "[Service]\nSlice=system.slice\nKillSignal=SIGCONT\n");
  clock.after(2_000, () => machine.powerOn());
}

/** `systemctl revert` of everything. */
export function revert({ boot, etc }: SimulatedMachine): void {
  for (const path of etc.keys()) boot?.files.delete(path);
  etc.clear();
  boot?.systemd.reload();
}

/** systemd waits for those who delay it, stops everything, and the power goes off; later somebody switches it on. */
export function shutDown(machine: SimulatedMachine, forMs: number, { clock }: World): void {
  const { boot } = machine;
  machine.shutDown();

  clock.after(12_000 + forMs, () => {
    // One that hangs is helped along.
    if (machine.boot === boot) machine.powerOff();
    machine.powerOn();
  });
}

export function freeze(machine: SimulatedMachine, forMs: number, { clock }: World): void {
  machine.freeze();
  clock.after(forMs, () => machine.thaw());
}

export function stopPid1({ id, boot }: SimulatedMachine, forMs: number, { clock, trace }: World): void {
  if (!boot) return;

  trace(`${id}: PID 1 stands still for ${Math.round(forMs)} ms`);
  boot.pid1.freeze();
  clock.after(forMs, () => boot.pid1.thaw());
}

export function stick(machine: SimulatedMachine, forMs: number, { clock, trace }: World): void {
  trace(`${machine.id}: mounts are busy for ${Math.round(forMs)} ms`);
  for (const unit of ["srv-disk.mount", "srv-alt.mount"]) machine.stuck.add(unit);
  clock.after(forMs, () => machine.stuck.clear());
}

/** The slowest way that a fence can take: the mount stays until the machine is rebooted. */
export function stickAndCut(machine: SimulatedMachine, { members, world }: Stage): void {
  stick(machine, 15_000, world);
  isolate(machine, members, world);
}

/** One of these that run goes on running, and does nothing: where it is, or wherever it goes. */
export function sicken(
  units: readonly string[],
  forMs: number,
  { clock, random, sick, trace, judge }: World,
): void {
  const running = judge.copies().filter(({ unit }) => units.includes(unit));
  const copy = running[Math.floor(random() * running.length)];
  if (!copy) return;

  const patient = random() < 0.5 ? `${copy.unit} ${copy.machine}` : copy.unit;
  trace(`${patient} is sick for ${Math.round(forMs)} ms`);
  sick.add(patient);
  clock.after(forMs, () => sick.delete(patient));
}

export function crashUnit({ boot, id }: SimulatedMachine, { random, trace }: World): void {
  const running = [...(boot?.systemd.cells() ?? [])].filter(({ copy }) => copy && isProcess(copy));
  const victim = running[Math.floor(random() * running.length)];
  if (!victim) return;

  trace(`${id}: ${victim.name} crashes`);
  boot?.systemd.kill(victim.name);
}

export function restart(member: SimulatedMember, afterMs: number, { machines, world }: Stage): void {
  crashMember(member, world);
  world.clock.after(afterMs, () => void startMember(member, machines, world));
}

/** What happens to machines meanwhile nobody may see. */
export function restartOrderly(member: SimulatedMember, afterMs: number, stage: Stage): void {
  const { members, machines, world } = stage;
  const isLosing = world.random() < 0.5;
  void stopMember(member, world).then(() => {
    for (const machine of machines) {
      if (isLosing && world.random() < 0.5) loseFor(machine, members, world, afterMs + 20_000);
    }

    world.clock.after(afterMs, () => void startMember(member, machines, world));
  });
}
