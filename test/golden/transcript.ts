import "../member-features.ts";
import type { Command } from "../../src/core/cluster/command.ts";
import { worded } from "../../src/core/cluster/events.ts";
import { placementsUnderLease } from "../../src/core/leader/decisions/machine-loss.ts";
import { createObservedUnits, type ObservedUnits } from "../../src/core/reconcile/observed-units.ts";
import { isGuarded, isRunning, plan, type Seen, type Step } from "../../src/core/reconcile/plan.ts";
import { wantedOn } from "../../src/core/reconcile/wanted.ts";
import { planMove } from "../../src/core/schedule/move.ts";
import { schedule, updateFailoverTargets } from "../../src/core/schedule/schedule.ts";
import { createView, type View } from "../../src/core/schedule/view.ts";
import { templatesOn, unitsWithNextMachine } from "../../src/core/schedule/wanted.ts";
import { parseUnit } from "../../src/core/unit/unit.ts";
import { parseSize } from "../../src/core/unit/values.ts";
import { systemClock } from "../../src/util/clock.ts";
import { describeError } from "../../src/util/error.ts";
import { machine, type TestCluster, testCluster } from "../core/cluster/state.ts";

/** A cluster without machines: commands go in, decisions and steps come out as text. */
export interface Session {
  run(line: string, text: string): string[];
}

export function createSession(): Session {
  const cluster = testCluster();
  const view = createView(cluster.state, parseUnit);
  const sights = new Map<string, ObservedUnits>();

  const sightOf = (id: string): ObservedUnits => {
    const sight = sights.get(id) ?? createObservedUnits(systemClock);
    sights.set(id, sight);
    return sight;
  };

  const heldOf = (unit: string) => {
    const { machine, bootId, generation } = cluster.state.placements.get(unit)!;
    return { machine, bootId, units: [{ unit, generation }] };
  };

  const note = (command: Command): string[] => {
    const before = cluster.state.events.length;
    const answer = cluster.do(command);
    return answer.ok
      ? cluster.state.events
          .slice(before)
          .map(worded)
          .map(({ message }) => message)
      : [answer.message];
  };

  const verbs: Record<string, (args: string[], text: string) => string[]> = {
    machine: ([name = "", ...pairs]) => {
      const metadata = Object.fromEntries(pairs.map((pair) => pair.split("=") as [string, string]));
      cluster.do({ kind: "enrol", machine: machine(name, { metadata }) });
      cluster.machineUp(name);
      return [];
    },
    has: ([name = "", memory = "", cpus]) => {
      const capacity = { memoryBytes: parseSize(memory)!, cpus: Number(cpus) };
      const bootId = cluster.state.machines.get(name)!.bootId!;
      cluster.do({ kind: "capacity", machine: name, bootId, capacity });
      return [];
    },
    submit: ([desired, name = ""], text) => {
      cluster.submit({ [name]: text }, desired as "launched");
      return [];
    },
    desire: ([desired, ...names]) => {
      cluster.do({ kind: "set-desired", names, desired: desired as "launched", again: [] });
      return [];
    },
    destroy: (names) => {
      cluster.do({
        kind: "destroy",
        names,
        wereGlobal: names.filter((name) => view.catalog.globals.has(name)),
      });

      return [];
    },
    drain: ([name = ""]) => {
      cluster.do({ kind: "set-drained", machine: name, isDrained: true });
      return [];
    },
    undrain: ([name = ""]) => {
      cluster.do({ kind: "set-drained", machine: name, isDrained: false });
      return [];
    },
    remove: ([name = ""]) => {
      cluster.do({ kind: "remove-machine", machine: name });
      return [];
    },
    /** It shuts down in order, and will be back with another boot. */
    "shut-down": ([name = ""]) => {
      const { bootId } = cluster.state.machines.get(name)!;
      cluster.do({ kind: "drain", machine: name, bootId: bootId ?? "" });
      return [];
    },
    silence: ([name = ""]) => {
      cluster.do({ kind: "suspect", machine: name, reason: "silence" });
      updateFailoverTargets(view, cluster.state.machines.get(name)!);
      return [];
    },
    bound: ([name = ""]) => {
      return placementsUnderLease(view, cluster.state.machines.get(name)!).flatMap((held) => {
        const { bootId } = held;
        const proof = {
          kind: "lease-bound",
          machine: name,
          bootId,
          since: "renewal",
          waitedMs: 5200,
        } as const;

        cluster.do({ kind: "lose", held, proof });
        return held.units.map(({ unit }) => `${unit} is free`);
      });
    },
    back: ([name = "", bootId]) => {
      cluster.machineUp(name, bootId);
      return [];
    },
    move: ([name = "", to]) => {
      const away = () => undefined;
      try {
        const move = planMove(view, name, to, away);
        if (move.from.length === 0) return [`${name} is on ${move.to} already`];

        const answer = cluster.do({ kind: "move", to: move.to, from: move.from, reason: "asked for" });
        return [
          `${move.units.join(", ") || name} moves to ${move.to}${answer.ok ? "" : `: ${answer.message}`}`,
        ];
      } catch (error) {
        return describeError(error).split("\n");
      }
    },
    schedule: () => scheduleAll(cluster, view),
    settle: ([name = ""]) => settleAll(cluster, view, name, sightOf(name)),
    fails: ([unit = "", on = ""]) => {
      sightOf(on).noteState({ name: unit, load: "loaded", active: "failed", sub: "failed" });
      return [];
    },
    done: ([unit = "", on = ""]) => {
      sightOf(on).noteState({ name: unit, load: "loaded", active: "inactive", sub: "dead" });
      return note({ kind: "done", held: heldOf(unit) });
    },
    failure: ([unit = "", ...why]) => {
      const givesUp = why.length > 0 ? why.join(" ") : null;
      return note({ kind: "failed", held: heldOf(unit), givesUp });
    },
    fence: ([name = ""]) => {
      const sight = sightOf(name);
      for (const unit of [...sight.units()]) {
        if (sight.of(unit).gate === undefined) continue;
        sight.note(unit, { gate: undefined });
        sight.noteState({ name: unit, load: "loaded", active: "inactive", sub: "dead" });
      }

      return [];
    },
  };

  return {
    run: (line, text) => {
      const [verb = "", ...args] = line.split(/\s+/);
      const run = verbs[verb];
      if (!run) throw new Error(`no such command: ${verb}`);

      view.update(new Set([...view.state.units.keys(), ...view.state.placements.keys()]));
      const before = [...view.state.units.keys(), ...view.state.placements.keys()];
      const out = run(args, text);
      view.update(new Set([...before, ...view.state.units.keys(), ...view.state.placements.keys()]));

      return out;
    },
  };
}

function scheduleAll(cluster: TestCluster, view: View): string[] {
  const out: string[] = [];
  for (const name of [...cluster.state.units.keys()].sort()) {
    const choice = schedule(view, name);
    if (choice.kind === "nothing") continue;

    if (choice.kind === "refused") {
      const why = choice.refusals.map((r) => `  ${r.machine ?? "everywhere"}: ${r.constraint} ${r.message}`);
      out.push(`${name}: no machine`, ...why);
      continue;
    }

    const { units, machine: on, reason } = choice.decision;
    const answer = cluster.do(choice.decision);
    for (const { unit, exclusive } of units) {
      out.push(`${unit} -> ${on}${exclusive ? ", exclusive" : ""} (${answer.ok ? reason : answer.message})`);
    }

    view.update(units.map(({ unit }) => unit));
  }

  return out;
}

/** What a machine would be told, and what it then looks like: the same loop as the leader's, one step at a time. */
function settleAll(cluster: TestCluster, view: View, on: string, sight: ObservedUnits): string[] {
  const out: string[] = [];
  sight.noteState({ name: "flotilla-lease.target", load: "loaded", active: "active", sub: "active" });

  for (let isBusy = true; isBusy;) {
    isBusy = false;
    for (const unit of [
      ...new Set([
        ...sight.units(),
        ...view.placedOn(on),
        ...view.catalog.globals,
        ...unitsWithNextMachine(view),
        ...templatesOn(view, on),
      ]),
    ].sort()) {
      const { steps, waitsFor } = plan(wantedOn(view, on, unit), sight.of(unit), (other) =>
        isPrepared(view, on, sight, other),
      );

      const [step] = steps;
      if (!step) continue;

      isBusy = true;
      out.push(`${unit}: ${step.do}${waitsFor ? ` (then waits for ${waitsFor})` : ""} -- ${step.reason}`);
      perform(cluster, view, { on, unit, step, sight });
    }
  }

  return out;
}

function isPrepared(view: View, on: string, sight: ObservedUnits, unit: string): boolean {
  if (!view.state.units.has(unit)) return true;

  const wanted = wantedOn(view, on, unit);
  const seen = sight.of(unit);
  return (
    wanted.kind !== "absent" &&
    seen.text === wanted.text &&
    (!wanted.exclusive || seen.gate === wanted.generation)
  );
}

function perform(
  cluster: TestCluster,
  view: View,
  { on, unit, step, sight }: { on: string; unit: string; step: Step; sight: ObservedUnits },
): void {
  const note = (change: Partial<Seen>) => sight.note(unit, change);
  const become = (active: string) => sight.noteState({ name: unit, load: "loaded", active, sub: active });
  const { bootId } = cluster.state.machines.get(on)!;
  const held = (generation: number) => ({ machine: on, bootId: bootId ?? "", units: [{ unit, generation }] });

  switch (step.do) {
    case "push":
      note({ text: step.text, dropIn: step.dropIn });
      break;
    case "remove":
      note({ text: undefined, dropIn: undefined, started: undefined, request: undefined });
      break;
    case "gate":
      note({ gate: step.generation });
      break;
    case "ungate":
      note({ gate: undefined });
      break;
    case "mark-started":
      note({ started: step.generation });
      break;
    case "stop":
      become("inactive");
      break;
    case "stop-once":
      note({ deferredStop: undefined });
      note({ request: { generation: step.generation }, ...(!isGuarded(sight.of(unit)) && { started: 0 }) });
      become("inactive");
      break;
    case "note-request":
      note({ request: step.note });
      break;
    case "defer-stop":
      note({ deferredStop: step.generation });
      break;
    case "start":
    case "start-dependencies":
    case "restart":
      note({ started: step.generation, ...(step.completion && { request: step.completion }) });
      become("active");

      // systemd starts what the unit requires.
      for (const needed of view.catalog.requirements(unit)) {
        if (!isRunning(sight.of(needed))) {
          sight.noteState({ name: needed, load: "loaded", active: "active", sub: "mounted" });
        }
      }

      break;
    case "release":
      note({ started: undefined, request: undefined });
      cluster.do({
        kind: "release",
        held: held(step.generation),
        proof: { kind: "stopped", machine: on, bootId: bootId ?? "" },
      });

      view.update([unit]);
      break;
    case "renew-generation":
      cluster.do({ kind: "renew-generation", held: held(step.generation), reason: step.reason });
      view.update([unit]);
      break;
  }
}
