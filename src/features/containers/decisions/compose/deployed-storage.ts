// A new version of a project must find its data where the deployed one has put them. This file reads from the cluster's
// units what each container mounts.

import { LOCATION_KEY, type Location, parseLocation } from "../../../datasets/options/location.ts";
import { membershipOf } from "../../options/compose.ts";

/** What a unit of a project in the cluster mounts. */
export interface DeployedStorage {
  readonly unit: string;
  readonly project: string;
  /** Empty for a stored unit that records none. */
  readonly locations: readonly Location[];
  readonly binds: readonly { readonly path: string; readonly target: string }[];
}

export const valuesOf = (text: string, key: string): string[] =>
  text.split("\n").flatMap((line) => (line.startsWith(`${key}=`) ? line.slice(key.length + 1) : []));

/** `deployed` has the texts of units by name. */
export function readDeployedStorage(deployed: ReadonlyMap<string, string> = new Map()): DeployedStorage[] {
  return [...deployed].flatMap(([unit, text]): DeployedStorage | [] => {
    const [description = ""] = valuesOf(text, "Description");
    const project =
      valuesOf(text, "X-ComposeProject")[0] ?? membershipOf({ name: unit, description })?.project;
    if (project === undefined) return [];

    const quoted = valuesOf(text, "PodmanArgs").flatMap(
      (one) => /^"?--volume=(.*?)"?$/.exec(one)?.[1]?.replace(/\\(.)/g, "$1") ?? [],
    );

    const binds = [...valuesOf(text, "Volume"), ...valuesOf(text, "Device"), ...quoted].map((one) => {
      const [path = "", target = ""] = one.replace(/([%$])\1/g, "$1").split(":");
      return { path, target };
    });

    const locations = valuesOf(text, LOCATION_KEY).flatMap((one) => parseLocation(one) ?? []);
    return { unit, project, locations, binds };
  });
}

/** Another project that mounts a part of the dataset of `owner`. */
export const otherUserOf = (deployed: readonly DeployedStorage[], owner: string): string | undefined =>
  deployed.find(
    ({ project, locations }) => project !== owner && locations.some((one) => one.project === owner),
  )?.project;

/** The directories that the cluster's mount units provide. */
export const mountPointsIn = (deployed: ReadonlyMap<string, string> = new Map()): string[] =>
  [...deployed].flatMap(([unit, text]) => (unit.endsWith(".mount") ? valuesOf(text, "Where") : []));
