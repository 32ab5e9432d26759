// While a command waits for its units, another command may replace their definitions or change their desired state.
// What the units do from then on says nothing about the first request, so that command must fail.

import type { Client } from "../../api/client/client.ts";
import type { DesiredState, UnitView } from "../../api/contract/unit.ts";
import { FlotillaError } from "../../util/error.ts";
import type { Candidate } from "./resolve.ts";
import type { Goal } from "./verdict.ts";

/** The hash does not cover secrets, so only `filesVersion` reveals their replacement. */
export type Definitions = ReadonlyMap<string, Pick<UnitView, "hash" | "filesVersion">>;

/** What a command has asked of the cluster. */
export interface UnitRequest {
  readonly names: readonly string[];
  readonly goal?: Goal;
  /** A unit without an entry may have any definition. */
  readonly definitions?: Definitions | undefined;
  /** The units that reach the goal only because others require them. */
  readonly implied?: readonly string[];
}

/** The definitions of these units, with the versions from the answer to their submission. */
export function definitionsOf(
  units: readonly Pick<UnitView, "name" | "hash">[],
  stored: readonly Pick<UnitView, "name" | "filesVersion">[] = [],
): Definitions {
  const versions = new Map(stored.map(({ name, filesVersion }) => [name, filesVersion]));
  return new Map(units.map(({ name, hash }) => [name, { hash, filesVersion: versions.get(name) }]));
}

export const localUnitsOf = (candidates: readonly Candidate[]): Pick<UnitView, "name" | "hash">[] =>
  candidates.flatMap(({ local }) => local?.unit ?? []);

/** The desired states that contradict each goal, and what the other command has then done. */
const withdrawals: Readonly<Record<Goal, Partial<Record<DesiredState, string>>>> = {
  launched: { loaded: "stopped", inactive: "unloaded" },
  loaded: { inactive: "unloaded" },
  replaced: { inactive: "unloaded" },
  stopped: { launched: "started" },
  inactive: { launched: "started", loaded: "loaded" },
  gone: { launched: "resubmitted", loaded: "resubmitted", inactive: "resubmitted" },
};

/** What another command has done to the unit, if that contradicts the request. */
function interferenceWith({ goal, definitions, implied }: UnitRequest, unit?: UnitView): string | undefined {
  if (unit === undefined || unit.isDestroyed) return goal === "gone" ? undefined : "destroyed";

  const { hash, filesVersion = unit.filesVersion } = definitions?.get(unit.name) ?? unit;
  const isCurrent = unit.hash === hash && unit.filesVersion === filesVersion;

  // If the cluster itself has rolled the definition back, the verdict has the reason.
  if (!isCurrent && unit.undone?.hash !== hash) return "replaced";

  const followsOthers = unit.partOf !== undefined || implied?.includes(unit.name);
  return goal === undefined || followsOthers ? undefined : withdrawals[goal][unit.desired];
}

export const superseded = (action: string, name: string): FlotillaError =>
  new FlotillaError("request-superseded", `another command has ${action} ${name} before this one finished`, {
    hint: `run flotillactl events --unit ${name} to see what happened, before you repeat this command`,
  });

/** @throws FlotillaError `request-superseded` */
export function expectInForce(request: UnitRequest, units: readonly UnitView[]): void {
  const byName = new Map(units.map((unit) => [unit.name, unit]));
  for (const name of request.names) {
    const action = interferenceWith(request, byName.get(name));
    if (action !== undefined) throw superseded(action, name);
  }
}

/** Like `expectInForce`, but reads the units. */
export async function confirmInForce(client: Client, request: UnitRequest): Promise<void> {
  const { names } = request;
  if (names.length > 0) expectInForce(request, (await client.units({ names })).units);
}
