// On a machine, scripts/engine.sh does all the work for synchronous volumes. This file is the leader's side of it:
// it supplies the script, encodes the orders for it, and parses its reports.

import type { ClusterState } from "../../core/cluster/state.ts";
import type { MachineFile } from "../../core/lease/machine-files.ts";
import { unitDirectory } from "../../core/lease/paths.ts";
import type { BindOperation, MachineLink } from "../../core/machine/link.ts";
import { runScript } from "../../core/machine/script.ts";
import type { Connection } from "../../core/machine/ssh/ssh.ts";
import type { ScriptHooks, UnitExtension } from "../../core/reconcile/hooks.ts";
import type { View } from "../../core/schedule/view.ts";
import { FlotillaError } from "../../util/error.ts";
import { valuesOfKey } from "../../util/key-lines.ts";
import { shellScript } from "../../util/shell-script.ts";
import { datasetInVolume, volumeNameIn } from "../datasets/options/data.ts";
import { declaredVolume, useOf } from "./decisions/hooks.ts";
import type { FullReport, StoredCopy, VolumeSurvey } from "./decisions/observations.ts";
import { type DiskState, diskStates, type Order } from "./decisions/transitions.ts";
import type { SyncVolume } from "./state.ts";

const enginePath = `${unitDirectory}/flotilla-sync.sh`;

export const engineFile = (): MachineFile => ({
  path: enginePath,
  text: shellScript("features/sync-volumes/scripts/engine.sh", {
    TIME_LIMIT: shellScript("core/machine/time-limit.sh"),
  }),
});

export const watcherFile = (): MachineFile => ({
  path: `${unitDirectory}/flotilla-sync-watch.sh`,
  text: [
    ...["common", "layout", "pause"].map((name) => shellScript(`features/datasets/scripts/${name}.sh`)),
    shellScript("features/sync-volumes/scripts/watch.sh"),
  ].join("\n"),
});

export const copiesDirectory = "/var/lib/flotilla-copies";

export const imagePath = ({ name, id }: Pick<StoredCopy, "name" | "id">): string =>
  `${copiesDirectory}/${name}.${id}/data.img`;

async function runEngine(connection: Connection, args: readonly string[], stdin = ""): Promise<string> {
  const script = { shell: "bash", text: '. "$0"', name: enginePath, args, stdin, limitMs: 60_000 } as const;
  return (await runScript(connection, { ...script, failure: { code: "volume-unavailable" } })).stdout;
}

/**
 * Writes an order as the `KEY VALUE` lines that the engine reads. `ticks` tells a copy how far its peer has seen it count, so
 * that it notices a disk that was restored from a backup: see decisions/restored-copy.ts.
 */
export function encodeOrder(
  { machines }: ClusterState,
  volume: SyncVolume,
  order: Order,
  canGrow: boolean,
  ticks: Readonly<Record<string, string | number>> = {},
): string {
  const { epoch, unit, number, bytes, secret, isEncrypted } = volume;
  const { role, mode, copy, isMounted } = order;
  const peer = machines.get(order.peer?.machine ?? "")?.address;

  const fields = {
    ...{ epoch, unit, number, bytes, secret, role, mode },
    ...ticks,
    copy: copy.id,
    mount: isMounted ? "yes" : "no",
    address: machines.get(copy.machine)?.address,
    ...(peer && { peer, peer_copy: order.peer?.id }),
    full: canGrow ? "no" : "yes",
    encrypted: isEncrypted ? "yes" : "no",
    ...(volume.tunnelPrefix && { tunnel: volume.tunnelPrefix }),
    record: Buffer.from(JSON.stringify(volume)).toString("base64"),
  };

  return Object.entries(fields)
    .map(([key, value]) => `${key} ${value}\n`)
    .join("");
}

const diskState = (text: string | undefined): DiskState | undefined =>
  diskStates.find((state) => state === text);

/** @throws FlotillaError `volume-unavailable` if the machine has refused the order */
export function parseReport(output: string): FullReport {
  const value = (key: string): string | undefined => valuesOfKey(output, key)[0];
  const count = (key: string): number => Number(value(key)) || 0;
  const disk = diskState(value("disk"));
  const mount = (["yes", "no", "broken"] as const).find((word) => word === value("mount"));
  if (!disk || !mount) {
    throw new FlotillaError(
      "volume-unavailable",
      value("problem") ?? `the machine has a later order for the volume (epoch ${value("epoch")})`,
    );
  }

  // For example, `ticks behind 7 12`: this copy has counted to 7, and last saw its peer at 12. The first word is `behind` if
  // the peer remembers a higher count of this copy, and otherwise `checked`, or `unchecked` while the peer has not been asked.
  const [standing, own, ofPeer] = value("ticks")?.split(" ") ?? [];
  return {
    ...(standing && { ticks: { isBehind: standing === "behind", own: Number(own), ofPeer: Number(ofPeer) } }),
    epoch: count("epoch"),
    disk,
    mount,
    peerDisk: diskState(value("peer_disk")),
    isPeerPrimary: value("peer_role") === "primary",
    bytes: count("bytes"),
    usedBytes: count("used"),
    availableBytes: count("available"),
    wantedBytes: count("wanted"),
    incomingBytes: count("incoming"),
    unsyncedBytes: count("unsynced"),
    problem: value("problem"),
  };
}

export const parseSurvey = (machine: string, output: string): VolumeSurvey => ({
  missing: valuesOfKey(output, "missing").map((line) => {
    const [what = "", remedy = ""] = line.split(": ");
    return { what, remedy };
  }),
  warnings: valuesOfKey(output, "warning"),
  deleted: valuesOfKey(output, "deleted"),
  isPrivate: valuesOfKey(output, "private")[0] === "yes",
  freeBytes: Number(valuesOfKey(output, "free")[0]) || 0,
  copies: valuesOfKey(output, "copy").map((line): StoredCopy => {
    const [name = "", id = "", state, disk, bytes, record = ""] = line.split(" ");
    return {
      machine,
      name,
      id,
      isUp: state === "up",
      disk: diskState(disk) ?? "failed",
      bytes: Number(bytes) || 0,
      record: parseRecord(record),
    };
  }),
});

/** A power cut can tear a record. Its copy then confirms nothing. */
function parseRecord(text: string): SyncVolume | undefined {
  try {
    return JSON.parse(Buffer.from(text, "base64").toString());
  } catch {
    return undefined;
  }
}

/** Tells a restore unit where the data were before DataStandby= changed: see datasets/scripts/mount.sh. */
function withFormerDataset(view: View, restoreUnit: string): UnitExtension {
  const unit = view.catalog.get(restoreUnit)?.flotilla.restores;
  const use = unit === undefined ? undefined : useOf(view, unit);
  if (!use) return {};

  const { directory, mounts } = view.state.newestData.get(use.unit)?.paths ?? {};
  const outside = mounts && volumeNameIn(directory) === undefined ? directory : undefined;
  const former = declaredVolume(view, use.unit) === undefined ? datasetInVolume(use.name) : outside;

  return {
    additions: ["After=flotilla-sync.service"],
    environment: former ? [`BACKUP_FORMER=${former}`] : [],
  };
}

/** Called when a machine signals that one of its volumes has changed. */
export const listeners = new WeakMap<MachineLink, () => void>();

/** How many runs of the engine one machine gets at a time. The orders for further volumes wait their turn. */
const ENGINE_RUNS_MAX = 3;

const operations = (bind: BindOperation) => ({ runVolumeEngine: bind(runEngine, ENGINE_RUNS_MAX) });

declare module "../../core/machine/link.ts" {
  interface MachineOperations extends ReturnType<typeof operations> {}
}

export const hooks: ScriptHooks = {
  operations,
  hostUnits: new Map([["flotilla-sync-event.service", (_, link) => listeners.get(link)?.()]]),
  extendUnit: (view, { name }) => withFormerDataset(view, name),
};
