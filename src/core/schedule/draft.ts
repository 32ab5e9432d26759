// Questions such as "could these units fail over?" are answered by trying it. This file provides a copy of the state to
// which commands can be applied and then undone, so that the real scheduler can run on it.

import { apply } from "../cluster/apply.ts";
import type { Command } from "../cluster/command.ts";
import type { Answer, ClusterState } from "../cluster/state.ts";
import { createCatalog } from "./catalog.ts";
import { createView, type View } from "./view.ts";

/** A long computation that yields between its steps, so that the caller can serve the event loop. */
export type InPieces<T> = Generator<void, T, void>;

/** A copy of the cluster state for simulating commands. Later changes of the real state do not affect it. */
export interface Draft {
  readonly view: View;
  /** Applies a command as the members would at the time `at`, in milliseconds since the epoch. */
  do(command: Command, at?: number): Answer;
  /** Reverts all commands. The cost is proportional to what they changed. */
  undo(): void;
}

/** The state is copied when the generator first runs. */
export function* draftOf({ state, catalog, placedOn, ...view }: View): InPieces<Draft> {
  // The leader fails over the units of a lost machine in the order in which they were placed there.
  const placed = [...state.machines.keys()].flatMap((id) => [...placedOn(id)]);
  const inOrder = placed
    .flatMap((name) => state.units.get(name) ?? [])
    .map((unit) => [unit.name, unit] as const);

  const copy = copyOf({ ...state, units: new Map([...inOrder, ...state.units]) });
  const own = createCatalog();
  const units = [...copy.state.units.keys()].flatMap((name) => catalog.get(name) ?? []);
  const next = {
    failoverTargets: [...view.failoverTargets],
    preparing: [...view.preparing],
    arriving: [...view.arriving],
  };

  for (const unit of units) {
    own.set(unit);
    yield;
  }

  const never = (name: string): never => {
    throw new Error(`${name} is not in the catalog`);
  };

  const draft = createView(copy.state, never, own);
  for (const [unit, ports] of view.listening) draft.listening.set(unit, ports);
  for (const [unit, machines] of view.obstructed) draft.obstructed.set(unit, machines);
  for (const [unit, bytes] of view.memory.units) draft.memory.units.set(unit, bytes);
  for (const [machine, bytes] of view.memory.systems) draft.memory.systems.set(machine, bytes);

  const begin = (): void => {
    for (const key of ["failoverTargets", "preparing", "arriving"] as const) {
      draft[key].clear();
      for (const [unit, machine] of next[key]) draft[key].set(unit, machine);
    }
  };

  begin();
  const changed = new Set<string>();
  return {
    view: draft,
    do: (command, at = 0) => {
      const { answer, changes } = apply(copy.state, { index: 0, term: 0 }, { epoch: 0, at, command });
      for (const unit of changes.units) changed.add(unit);
      draft.update(changes.units);
      return answer;
    },
    undo: () => {
      copy.undo();
      copy.state.events.length = 0;
      draft.update(changed);
      changed.clear();
      begin();
    },
  };
}

/** A copy of the state that records its changes, so that they can be undone. */
function copyOf(state: ClusterState): { readonly state: ClusterState; undo(): void } {
  const maps = Object.entries(state).flatMap(([key, value]) =>
    value instanceof Map ? [[key, new DraftMap(value)] as const] : [],
  );

  return {
    state: { ...state, events: [], ...Object.fromEntries(maps) },
    undo: () => {
      for (const [, map] of maps) map.undo();
    },
  };
}

class DraftMap<Key, Value> extends Map<Key, Value> {
  readonly #before = new Map<Key, Value | undefined>();

  constructor(from: ReadonlyMap<Key, Value>) {
    super();
    for (const [key, value] of from) super.set(key, value);
  }
  override set(key: Key, value: Value): this {
    this.#note(key);
    return super.set(key, value);
  }
  override delete(key: Key): boolean {
    this.#note(key);
    return super.delete(key);
  }
  undo(): void {
    for (const [key, value] of this.#before) {
      if (value === undefined) super.delete(key);
      else super.set(key, value);
    }

    this.#before.clear();
  }
  #note(key: Key): void {
    if (!this.#before.has(key)) this.#before.set(key, this.get(key));
  }
}
