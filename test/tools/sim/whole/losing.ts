import { unitFilePath } from "../../../../src/core/lease/paths.ts";
import { sleep } from "../../../../src/util/clock.ts";
import type { SimulatedMachine } from "../machine/machine.ts";
import { restart } from "./accidents.ts";
import { isolate, loseFor } from "./cutting.ts";
import { isLeading, type Stage } from "./stage.ts";
import { lonely, texts } from "./units.ts";
import type { World } from "./world.ts";

/** What people do just when a machine is being lost, and would not do if they knew. */
export type Mishap = (stage: Stage, machine: SimulatedMachine, untilMs: number) => Promise<void>;

/** `systemctl start`, where the unit's file may lie without being placed there. */
export function startByHand({ id, boot }: SimulatedMachine, unit: string, { isCalm, trace }: World): void {
  if (isCalm()) return;
  trace(`operator: systemctl start ${unit} on ${id}`);
  boot?.systemd.start(unit, () => {});
}

/** Somebody starts a unit on every machine where its file shows up. */
async function startWhereItLies(
  unit: string,
  machines: readonly SimulatedMachine[],
  world: World,
  forMs: number,
): Promise<void> {
  const begunMs = world.clock.now();
  for (const left = new Set(machines); world.clock.now() < begunMs + forMs; await sleep(world.clock, 20)) {
    for (const machine of left) {
      if (
        machine.boot?.files.has(unitFilePath(unit)) &&
        machine.boot.systemd.state(unit).active === "inactive"
      ) {
        left.delete(machine);
        startByHand(machine, unit, world);
      }
    }
  }
}

export const removeCutOff: Mishap = async ({ members, operators, world }, machine, untilMs) => {
  isolate(machine, members, world);
  await operators.remove(machine, untilMs);
};

/** A person has seen that a machine is off, and sees to it that it stays so until everybody has heard. */
export const buryDead: Mishap = async ({ operators, world }, machine, untilMs) => {
  if (machine.isKeptOff) return; // Or it would be let go before the second one was heard.

  machine.powerOff();
  machine.isKeptOff = true;
  await operators.confirmDead(machine, untilMs);
  machine.isKeptOff = false;
  world.clock.after(world.random() * 5_000, () => machine.powerOn());
};

/** Destroys a unit on a machine that is just being cut off, and wants it back at once. */
export const haste: Mishap = async ({ operators, members, machines, world }, _machine, untilMs) => {
  const unit = texts(world.random)[0]!;
  const home = world.judge.copies().find((copy) => copy.unit === unit.name && copy.isExclusive)?.machine;
  const machine = machines.find(({ id }) => id === home);
  if (!machine) return;

  isolate(machine, members, world);
  await operators.destroy(unit.name, untilMs);
  await operators.submit(unit, "launched", untilMs);
};

/** Says that a unit may run twice, loses the machine that runs it, and says that it must not after all. */
export const changeMind: Mishap = async ({ operators, members, machines, world }, _machine, untilMs) => {
  const { clock, random, judge } = world;
  const unit = lonely();

  // What was placed as an exclusive unit stays one.
  if (random() < 0.5) await operators.destroy(unit.name, untilMs);
  await operators.submit(lonely("", "no"), "launched", untilMs);
  await sleep(clock, random() * 2_000);

  const home = judge.copies().find((copy) => copy.unit === unit.name)?.machine;
  const machine = machines.find(({ id }) => id === home);
  if (machine) loseFor(machine, members, world, 4_000 + random() * 16_000);
  if (random() < 0.5) void startWhereItLies(unit.name, machines, world, 8_000);
  await sleep(clock, random() * 12_000);
  await operators.submit(unit, "launched", untilMs);
};

/** Will not wait for a machine that is lost, and makes the lease shorter; the leader may be lost, too. */
export const hurry: Mishap = async (stage, machine, untilMs) => {
  const { operators, members, world } = stage;
  const { clock, random } = world;
  if (random() < 0.5) await operators.setLease({ ttlMs: 4_000 + Math.floor(random() * 5_000) }, untilMs);
  await sleep(clock, 2_000 + random() * 4_000);
  loseFor(machine, members, world, 8_000 + random() * 8_000);
  await sleep(clock, random() * 1_500);
  await operators.setLease({ ttlMs: 1_000, graceMs: 100 }, untilMs);
  await sleep(clock, random() * 500);

  const leader = members.find(isLeading);
  if (!leader || world.isCalm()) return;

  if (random() < 0.5) leader.running?.consensus?.transferLeadership().catch(() => {});
  else restart(leader, random() * 8_000, stage);
};
