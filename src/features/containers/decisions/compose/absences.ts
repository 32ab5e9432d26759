// Compose runs on the server, beside its `.env`. Here every checkout can deploy, including one that lacks that file, and its unset
// variables would blank the deployed passwords. Many files also have variables that are never set. To tell the two apart, a
// container's unit lists what was absent when it was first deployed.

import { valuesOf } from "./deployed-storage.ts";
import type { Node } from "./document.ts";
import type { Project } from "./load.ts";
import type { UnitWriter } from "./unit.ts";
import type { Value } from "./values.ts";

/** A variable that is not set and has no default, or an optional environment file that does not exist. */
export interface Absence {
  readonly at: string;
  readonly name: string;
  /** What is absent, and how to say that this is intended. */
  readonly problem: string;
  readonly remedy: string;
  /** It removes a part of a value in an environment file. That is a mistake even in a first deployment. */
  readonly cutsValue?: true;
}

/** An absence that the deployed units do not list. */
export interface NewAbsence extends Absence {
  /** Undefined if it may affect any unit of the project. */
  readonly service: string | undefined;
  /** It affects nothing but the container's environment. */
  readonly isInEnvironment: boolean;
}

const KEY = "X-ComposeAbsent";

function placesIn(node: Node | undefined, isSkipped: (key: string) => boolean = () => false): string[] {
  if (node?.kind === "list") return node.items.flatMap((one) => placesIn(one));
  if (node?.kind !== "map") return node ? [node.at] : [];
  return [...node.entries].flatMap(([key, one]) => (isSkipped(key) ? [] : placesIn(one)));
}

/** Lists the absences of a service in its unit, and returns those that are new. `environment` has the places of its variables. */
export function recordAbsences(
  { absences, sharedAbsences, root, files, findings }: Project,
  unit: UnitWriter,
  [name, service]: readonly [string, Value],
  environment: readonly string[],
): NewAbsence[] {
  if (!files.members || absences.size === 0) return [];

  const isOfEnvironment = (key: string): boolean => key === "environment" || key === "env_file";
  const others = new Set(placesIn(service.node, isOfEnvironment));
  const own = new Set([...placesIn(service.node), ...environment]);
  const shared = new Set(
    placesIn(root.node, (key) => key === "services" || (key.startsWith("x-") && key !== "x-flotilla")),
  );

  const { deployed } = unit;
  return [...absences.values()].flatMap((absence): NewAbsence | [] => {
    const isShared = shared.has(absence.at) || sharedAbsences.has(absence);
    if (!isShared && !own.has(absence.at)) return [];

    if (deployed === undefined && absence.cutsValue) {
      findings.refuse(absence, `${absence.problem}; ${absence.remedy}`);
    }

    const listed = encodeURIComponent(absence.name);
    if (deployed === undefined || valuesOf(deployed, KEY).includes(listed)) {
      return unit.add("Unit", KEY, listed) ?? [];
    }

    const isInEnvironment = !isShared && !others.has(absence.at);
    return { ...absence, service: isShared ? undefined : name, isInEnvironment };
  });
}
