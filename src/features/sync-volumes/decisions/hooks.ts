// A service with a synchronous volume can run only on a machine that has a good copy of it. This file gives the
// scheduler that rule, and finds the volume that a service uses.

import { groupFilter } from "../../../core/schedule/catalog.ts";
import type { DecisionHooks } from "../../../core/schedule/hooks.ts";
import type { View } from "../../../core/schedule/view.ts";
import { isWanted } from "../../../core/schedule/wanted.ts";
import { derivedLayoutOf } from "../../datasets/decisions/spec.ts";
import { volumeNameIn } from "../../datasets/options/data.ts";
import { isLossAccepted } from "../../datasets/state/dataset.ts";
import { homeOf, type SyncVolume } from "../state.ts";
import type { VolumeSurvey } from "./observations.ts";
import { usableMachines } from "./transitions.ts";

declare module "../../../core/schedule/view.ts" {
  interface View {
    /** This leader's last survey of a machine. */
    volumeSurveyOf?: (machine: string) => VolumeSurvey | undefined;
  }
}

/** The volume on which a service is to keep its data. */
export const declaredVolume = ({ catalog }: View, unit: string): string | undefined =>
  catalog.get(unit) && volumeNameIn(derivedLayoutOf(catalog, unit)?.directory);

/** That volume, or else the one on which the service has kept them. */
export const volumeNameOf = (view: View, unit: string): string | undefined =>
  declaredVolume(view, unit) ?? [...view.state.syncVolumes].find(([, volume]) => volume.unit === unit)?.[0];

export const hasContents = ({ phase, contents }: SyncVolume): boolean =>
  phase !== "creating" && contents !== "outside";

/** A service that cannot start without a volume. */
export interface Use {
  readonly unit: string;
  readonly name: string;
  /** Undefined until it has been created. */
  readonly volume: SyncVolume | undefined;
}

export function useOf(view: View, unit: string): Use | undefined {
  const name = volumeNameOf(view, unit);
  if (name === undefined) return undefined;

  const volume = view.state.syncVolumes.get(name);
  if (volume && hasContents(volume)) return { unit, name, volume };
  return declaredVolume(view, unit) === undefined ? undefined : { unit, name, volume: undefined };
}

const withData = groupFilter(({ flotilla }) => flotilla.data !== undefined);

export const usesInGroup = (view: View, member: string): Use[] =>
  withData(view.catalog, member)
    .flatMap((unit) => useOf(view, unit) ?? [])
    .filter(({ unit }) => isWanted(view, unit));

/** Other programs need some of the disk too. */
const RESERVE_BYTES = 256 * 2 ** 20;

export const roomOf = ({ freeBytes }: VolumeSurvey): number => freeBytes - RESERVE_BYTES;

export const declaredBytes = ({ catalog }: View, unit: string): number =>
  catalog.get(unit)?.flotilla.data?.volumeBytes ?? 0;

export const canStoreCopy = (survey: VolumeSurvey | undefined, bytes: number): boolean =>
  survey !== undefined && survey.missing.length === 0 && roomOf(survey) >= bytes;

function whyNotOn(view: View, { unit, volume }: Use, machine: string): string | undefined {
  if (!volume) {
    const dataset = view.state.newestData.get(unit);
    if (!dataset || isLossAccepted(dataset) || dataset.machine === machine) return undefined;
    return `the data of ${unit} are still on the disk of machine ${dataset.machine}; if that is gone for good, apply the former DataStandby= again`;
  }

  const usable = usableMachines(volume);
  if (usable.includes(machine)) return undefined;

  const hint = `see flotillactl data list ${unit}`;
  if (usable.length === 0) return `the volume of ${unit} has no copy that is known to be good; ${hint}`;
  if (volume.contents === "moving") {
    return `${unit} must first start on machine ${usable[0]}, which moves its data; ${hint}`;
  }

  return `the volume of ${unit} has a good copy only on ${usable.map((id) => `machine ${id}`).join(" and ")}; ${hint}`;
}

function whyMachineIsNeeded({ state }: View, machine: string): string | undefined {
  const volume = [...state.syncVolumes.values()].find(
    (each) => each.primary.machine === machine && each.access !== "down" && hasContents(each),
  );
  return volume && `machine ${machine} has the primary copy of ${volume.unit}`;
}

export const hooks: DecisionHooks = {
  checkPlacement: (view, [member = ""], machine) =>
    usesInGroup(view, member)
      .flatMap((use) => whyNotOn(view, use, machine) ?? [])
      .map((message) => ({ machine, constraint: "DataStandby=", message })),
  whyEvicted: (view, member, machine) => {
    if (view.state.syncVolumes.size === 0) return undefined;

    return usesInGroup(view, member)
      .filter(({ unit, volume }) => volume && homeOf(view.state, unit) === machine)
      .flatMap((use) => whyNotOn(view, use, machine) ?? [])[0];
  },
  dataMachine: (view, unit) => useOf(view, unit)?.volume?.primary.machine,
  whyMachineIsNeeded,
  scoreMachines: (view, [member = ""], scores) => {
    for (const { unit, volume } of usesInGroup(view, member)) {
      if (volume?.secondary) scores.set(volume.secondary.machine, 3);
      if (volume) {
        scores.set(volume.primary.machine, 4);
      } else {
        for (const id of view.state.machines.keys()) {
          if (!scores.has(id) && !canStoreCopy(view.volumeSurveyOf?.(id), declaredBytes(view, unit))) {
            scores.set(id, -1);
          }
        }
      }
    }
  },
};
