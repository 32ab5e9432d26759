// The core imports no feature. Instead, each program enables a list of features at its start, and the core calls their
// hooks through `hooksOf`. A feature's hooks are grouped by role, such as state or controller, and each role is loaded
// separately.

import type { StateHooks } from "./cluster/hooks.ts";
import type { ControllerHooks } from "./leader/hooks.ts";
import type { RequestHooks } from "./leader/requests/hooks.ts";
import type { ScriptHooks } from "./reconcile/hooks.ts";
import type { DecisionHooks } from "./schedule/hooks.ts";
import type { OptionHooks } from "./unit/hooks.ts";

/** The hooks that each role of a feature can provide. The API and the client add their own roles to this interface. */
export interface Hooks {
  readonly options: OptionHooks;
  readonly state: StateHooks;
  readonly decisions: DecisionHooks;
  readonly scripts: ScriptHooks;
  readonly controller: ControllerHooks;
  readonly requests: RequestHooks;
}

export type FeatureRole = keyof Hooks;

type Loaders = { readonly [R in FeatureRole]?: () => Promise<{ readonly hooks: Hooks[R] }> };

/** The roles of a feature are loaded on demand, so that the client loads nothing that only a member needs. */
export interface Feature extends Loaders {
  readonly name: string;
}

/** The sequences in which parts of the core and of the features alternate. */
export interface Order {
  /** By name or label. They are created, notified and ended in this order, so each can rely on those before it. Others come last. */
  readonly controllers: readonly string[];
  /** Options of `[X-Flotilla]` are documented and read in this order. Any other follows the option that is declared before it. */
  readonly options: readonly string[];
}

let order: Order | undefined;
let enabled: readonly Feature[] | undefined;
const loaded = new Map<FeatureRole, readonly unknown[]>();

/** A program calls this before it uses the core. With an empty list, the core is a plain scheduler. */
export function enableFeatures(features: readonly Feature[], ordered: Order): void {
  if (features !== enabled) loaded.clear();
  enabled = features;
  order = ordered;
}

/** Undefined if the name is not listed. */
export function indexInOrder(list: keyof Order, name: string): number | undefined {
  const position = order?.[list].indexOf(name) ?? -1;
  return position < 0 ? undefined : position;
}

export function enabledFeatures(): readonly Feature[] {
  if (!enabled) throw new Error("enableFeatures() has not been called");
  return enabled;
}

export async function loadRoles(...roles: readonly FeatureRole[]): Promise<void> {
  const load = async (role: FeatureRole): Promise<void> => {
    const modules = await Promise.all(enabledFeatures().map((feature: Loaders) => feature[role]?.()));
    if (!loaded.has(role)) {
      loaded.set(
        role,
        modules.flatMap((module) => module?.hooks ?? []),
      );
    }
  };

  await Promise.all(roles.map(load));
}

/** The hooks of all features for a role. A role that is not loaded is an error, because its rules would silently not apply. */
export function hooksOf<R extends FeatureRole>(role: R): readonly Hooks[R][] {
  const hooks = loaded.get(role);
  if (!hooks) throw new Error(`loadRoles("${role}") has not been called`);
  return hooks as readonly Hooks[R][];
}
