import { enabledFeatures } from "../../../../src/core/feature.ts";
import { floorFormat } from "../../../../src/core/format.ts";
import { createRandom, createVirtualClock } from "../clock.ts";
import { createSimulatedMachine } from "../machine/machine.ts";
import { type Outcome, overBudget, programmingError } from "../outcome.ts";
import { timeDaemons } from "../time-daemon.ts";
import { convergence } from "./convergence.ts";
import { createWorld } from "./create-world.ts";
import { endFaults, runFaults } from "./faults.ts";
import { createHistory } from "./history.ts";
import { runPeople } from "./meddling.ts";
import { clusterId, createSimulatedMember, emptyCluster, foundCluster, startMember } from "./member.ts";
import { createMembership } from "./membership.ts";
import { createOperators } from "./operators.ts";
import { runReaders } from "./readers.ts";
import type { Stage } from "./stage.ts";
import type { Theme } from "./theme.ts";
import { type ThemeName, themes } from "./themes/themes.ts";

/** From the end of the faults. */
const convergedWithinMs = 130_000;
const traceMax = 200_000;

/** The event budget of a seed, for each member and machine. */
const eventsPerHost = 60_000;

/** Lower seeds are recorded as those that catch mutants, and keep their course. */
const upgradesFrom = 1_000;

/** One run of a whole cluster under one seed. */
export async function simulate(
  seed: number,
  mutant?: string,
  about: ThemeName | Theme = "whole",
): Promise<Outcome> {
  const theme: Theme = typeof about === "string" ? themes[about] : about;
  const { stage, lines, eventsMax } = createStage(seed, mutant, theme);
  const { members, machines, operators, world } = stage;
  const { clock, judge } = world;

  /** What comes after a violation says no more than it does. */
  const pass = async (forMs: number, isDone = () => false): Promise<void> => {
    const untilMs = clock.now() + forMs;
    while (clock.now() < untilMs && judge.violations.length === 0 && !isDone()) {
      await clock.advance(clock.now() + 1_000);
      if (clock.events() === eventsMax) judge.object(overBudget);
    }
  };

  const isUpgrade = !theme.script && seed >= upgradesFrom && seed % 4 === 1;
  for (const member of members) member.isOutdated = isUpgrade;

  const state = emptyCluster(clusterId, theme.lease(world.random), isUpgrade ? floorFormat : undefined);
  void foundCluster(members, state, world).then(() => {
    for (const member of members) void startMember(member, machines, world);
  });

  for (const machine of machines) machine.powerOn();
  const begun = begin(stage, theme);
  await pass(8_000);

  const { script, faultsMs } = theme;
  if (script) {
    let isDone = false;
    void begun.then(async () => {
      await script(stage, seed);
      isDone = true;
    });

    await pass(Infinity, () => isDone);
  } else {
    void runFaults(stage, theme, faultsMs);
    void runPeople(stage, theme, faultsMs);
    void runReaders(stage);
    await pass(faultsMs + 20_000 - clock.now());
  }

  const untilMs = clock.now() + convergedWithinMs;
  void endFaults(stage);
  await pass(1_000);

  const hasMaintenance = enabledFeatures().some(({ name }) => name === "maintenance");
  if (hasMaintenance) void operators.cancelReboots(untilMs);

  for (const machine of machines) {
    void operators.enrol(machine, untilMs);
    if (hasMaintenance) void operators.setDrained(machine, false, untilMs);
  }

  await pass(19_000);
  await pass(untilMs - clock.now(), () => convergence(stage).length === 0);

  const errors = lines.filter((line) => programmingError.test(line)).slice(0, 1);
  const violations = [
    ...errors,
    ...(judge.violations.length > 0 ? judge.violations : convergence(stage)),
  ].map(shorten);

  return {
    seed,
    violations,
    trace: lines,
    reboots: judge.reboots,
    virtualMs: clock.now(),
    events: clock.events(),
  };
}

function createStage(
  seed: number,
  mutant: string | undefined,
  theme: Theme,
): { stage: Stage; lines: string[]; eventsMax: number } {
  const random = createRandom(seed);
  const one = <T>(list: readonly T[]): T => list[Math.floor(random() * list.length)]!;
  const size = { members: one(theme.members), machines: one(theme.machines) };
  const eventsMax = eventsPerHost * (size.members + size.machines);
  const clock = createVirtualClock(eventsMax);
  const lines: string[] = [];

  const trace = (text: string) => {
    if (lines.length < traceMax) lines.push(`${clock.now().toFixed(1).padStart(9)} ${shorten(text)}`);
  };

  const world = createWorld({
    ...{ clock, random, mutant, trace },
    isScripted: theme.script !== undefined,
    hasDevices: theme.hasDevices(seed),
    isRestoring: theme.isRestoring(seed),
    isAtBounds: theme.isAtBounds(seed),
  });

  const timeDaemon = () => one(timeDaemons);
  const common = { timeDaemon: timeDaemon(), history: createHistory(world) };
  const members = Array.from({ length: size.members }, (_, n) =>
    createSimulatedMember(`m${n + 1}.0`, common, world),
  );

  const machines = Array.from({ length: size.machines }, (_, n) =>
    createSimulatedMachine(`a${String(n + 1).padStart(2, "0")}`.padEnd(32, "0"), timeDaemon(), world),
  );

  const membership = createMembership(members, machines, world);
  const operators = createOperators(members, world);
  return { stage: { members, machines, membership, operators, world }, lines, eventsMax };
}

/** Machine ids are long and say little. */
const shorten = (text: string) =>
  text.replace(/\b(a\d\d)0{29}\b/g, "$1").replace(/-0000-4000-8000-a\d\d0{9}/g, "");

async function begin({ machines, operators, world }: Stage, { units, faultsMs }: Theme): Promise<void> {
  const untilMs = world.clock.now() + faultsMs;
  for (const machine of machines) await operators.enrol(machine, untilMs);
  if (world.hasDevices) for (const machine of machines) await operators.setFence(machine, untilMs);

  for (const unit of units(machines.length)) {
    await operators.submit(unit, unit.isStartedByOthers ? undefined : "launched", untilMs);
  }
}
