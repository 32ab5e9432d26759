import type { SimulatedMachine } from "../machine/machine.ts";
import { pauseMember } from "./member.ts";
import type { Stage } from "./stage.ts";
import type { World } from "./world.ts";

interface Named {
  readonly id: string;
}

/** Cuts both ways between two, or only one of them. */
function cut(a: Named, b: Named, ways: number, { cuts }: World, forMs?: number): void {
  if (ways < 0.75) cuts.cut(a.id, b.id, forMs);
  if (ways < 0.5 || ways >= 0.75) cuts.cut(b.id, a.id, forMs);
}

/** Nobody reaches the machine for so long at least, whatever heals. */
export function loseFor(machine: Named, members: readonly Named[], world: World, forMs: number): void {
  if (world.isCalm()) return;

  world.trace(`${machine.id} is cut off for ${Math.round(forMs)} ms`);
  const ways = world.random();
  for (const member of members) cut(machine, member, ways, world, forMs);
}

/** A connection is lost when it has just been made. */
export function loseEachOther(machine: string, member: string, { cuts, random, trace }: World): void {
  const forMs = 2_000 + random() * 5_000;
  trace(`${machine} and ${member} lose each other for ${Math.round(forMs)} ms`);
  cuts.cut(machine, member, forMs);
  cuts.cut(member, machine, forMs);
}

export function isolate(one: Named, others: readonly Named[], world: World): void {
  world.trace(`${one.id} is cut off from ${others.map(({ id }) => id).join(" ")}`);
  const ways = world.random();
  for (const other of others) if (other !== one) cut(one, other, ways, world);
}

/** Two sides, members and machines alike, that do not reach each other. */
export function split(all: readonly Named[], world: World): void {
  const sides = all.map((one) => ({ one, side: world.random() < 0.5 }));
  world.trace(`split: ${sides.flatMap(({ one, side }) => (side ? one.id : [])).join(" ")} from the rest`);
  for (const a of sides) for (const b of sides) if (a.side && !b.side) cut(a.one, b.one, 0, world);
}

/** What was sent last to a machine sits in its buffers, and then nobody reaches it any more. */
export function delayThenCut(machine: SimulatedMachine, members: readonly Named[], world: World): void {
  const { clock, random, net, trace } = world;
  const ms = 500 + random() * 3_500;
  trace(`${machine.id} reads ${Math.round(ms)} ms late, and is cut off soon`);
  net.stall(machine.id, ms);

  clock.after(100 + random() * 900, () => {
    trace(`${machine.id} is cut off`);
    for (const member of members) cut(machine, member, 0, world);
  });
}

/**
 * A leader sleeps through its deposition with answers in its buffers, while the others lose machines that it reaches
 * when it wakes.
 */
export function sleepBusy(id: string, { members, machines, world }: Stage): void {
  const { clock, random } = world;
  const sleeper = members.find((member) => member.id === id);
  if (!sleeper) return;

  const ttlMs = sleeper.running?.replica.state.lease.ttlMs ?? 0;

  // At worst it wakes just before the leases end that it has renewed, with another round confirmed in its buffers.
  const ms = random() < 0.7 ? ttlMs * (0.5 + random() * 0.4) : random() * 9_000;
  const lostMs = random() < 0.25 ? 0 : ms + 2 * ttlMs + 6_000;

  // Not in the middle of a step, which nothing interrupts.
  clock.after(random() * 3, () => pauseMember(sleeper, ms, world));
  for (const machine of machines) {
    if (random() < 0.6) {
      for (const member of members) if (member !== sleeper) cut(machine, member, 0, world, lostMs);
    }
  }

  if (random() < 0.3) {
    for (const member of members) if (member !== sleeper) cut(sleeper, member, 0, world, ms);
  }
}
