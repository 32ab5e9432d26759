import { mkdirSync, writeFileSync } from "node:fs";
import type { Cluster } from "../rig/cluster.ts";
import { destroy } from "./site.ts";

const FIRST = "group-1.service";
const names = Array.from({ length: 300 }, (_, n) => `group-${n + 1}.service`);

/** Applies a directory of 300 services that MachineOf= ties to the first. Another `revision` changes all of them. */
export function applyGroup(cluster: Cluster, revision: number): Promise<string> {
  const directory = `${cluster.rig.directory}/group`;
  mkdirSync(directory, { recursive: true });
  writeFileSync(`${directory}/flotilla.toml`, 'owns = ["group-*"]\n');

  for (const name of names) {
    const tie = name === FIRST ? "" : `[X-Fleet]\nMachineOf=${FIRST}\n`;
    writeFileSync(`${directory}/${name}`, `[Service]\nExecStart=/bin/sleep ${revision}d\n${tie}`);
  }

  return cluster.expect("apply", directory);
}

export const moveGroup = (cluster: Cluster) => cluster.expect("move", FIRST);
export const destroyGroup = (cluster: Cluster) => destroy(cluster, names);
