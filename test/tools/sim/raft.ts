import { runClient } from "./clients.ts";
import { createRandom, createVirtualClock } from "./clock.ts";
import { createProcess, found, type Process, start, type World } from "./cluster.ts";
import { endFaults, runFaults } from "./faults.ts";
import { createJudge } from "./judge.ts";
import { createSimulatedNetwork } from "./network.ts";
import { type Outcome, overBudget } from "./outcome.ts";

const faultsMs = 15_000;
const calmMs = 20_000;
const convergedWithinMs = 30_000;
const eventsMax = 500_000;

/** One run of a cluster of one to five members under one seed. */
export async function simulate(seed: number, mutant?: string): Promise<Outcome> {
  const random = createRandom(seed);
  const clock = createVirtualClock(eventsMax);
  const trace: string[] = [];
  const judge = createJudge({ isDeduplicating: mutant !== "no-deduplication" });
  const network = createSimulatedNetwork(clock, random);

  const world: World = {
    clock,
    random,
    network,
    judge,
    mutant,
    trace: (text) => trace.push(`${clock.now().toFixed(1).padStart(9)} ${text}`),
  };

  const processes = Array.from({ length: [1, 1, 2, 3, 4, 5][Math.floor(random() * 6)]! }, (_, n) =>
    createProcess(`m${n + 1}.0`, world),
  );

  const ids = processes.map(({ id }) => id);
  for (const process of processes) void found(process, ids, world).then(() => start(process, world));
  for (const name of ["a", "b", "c"]) void runClient(name, () => processes, world, faultsMs + 2000);
  await clock.advance(500);
  void runFaults(processes, world, faultsMs);
  await clock.advance(faultsMs + 1000);
  void endFaults(processes, world);
  await clock.advance(faultsMs + calmMs);

  for (
    let now = clock.now();
    now < faultsMs + convergedWithinMs && convergence(processes, judge.acknowledged());
  ) {
    await clock.advance((now += 1000));
  }

  const violations = [...judge.violations];
  if (clock.events() === eventsMax) violations.push(overBudget);

  if (violations.length === 0) {
    violations.push(...[convergence(processes, judge.acknowledged()) ?? []].flat());
  }

  return { seed, violations, trace, reboots: 0, virtualMs: clock.now(), events: clock.events() };
}

/** Why the members do not agree yet; undefined when they do. */
function convergence(processes: readonly Process[], acknowledged: number): string | undefined {
  const leader = processes.find(({ consensus }) => consensus?.status().role === "leader");
  if (!leader?.consensus || !leader.register) return "no leader after the faults ended";

  const applied = leader.register.applied();
  if (applied < acknowledged) return `acknowledged ${acknowledged}, but ${leader.id} has only ${applied}`;

  for (const { id } of leader.consensus.members()) {
    const member = processes.find((process) => process.id === id);
    if (member?.register?.digest() !== leader.register.digest()) {
      return `${id} has not the state of ${leader.id}`;
    }
  }

  return undefined;
}

export function replayCommand(seed: number, mutant?: string): string {
  return `npx just sim --scene members --seed ${seed}${mutant ? ` --mutant ${mutant}` : ""}`;
}
