import { chmodSync, copyFileSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { bootstrapCluster, type Cluster, unitFile } from "../rig/cluster.ts";
import { rigHome } from "../rig/image.ts";
import { openPowerDesk, type PowerDesk } from "../rig/power-desk.ts";
import { type Machine, openRig } from "../rig/rig.ts";
import { attachDisks, detachLeftDisks, type ExclusiveDisk } from "./disk.ts";
import { LOCAL, localAssignment, startLocal } from "./local.ts";
import { type Recording, record } from "./recording.ts";

/** What chaos comes over: three machines, all members, their units, and a client that never stops writing. */
export interface Site extends Cluster {
  readonly disk: ExclusiveDisk;
  readonly recording: Recording;
  /** A directory that all machines share and no partition cuts off. */
  readonly shared: string;
  /** Switches machines off for the members, where they have fencing devices. */
  readonly desk: PowerDesk | undefined;
  /** Two faults at once, on two machines. */
  readonly isPaired: boolean;
}

export interface SiteOptions {
  readonly isPaired: boolean;
  readonly hasDevices: boolean;
  readonly hasDelays: boolean;
  readonly say: (line: string) => void;
}

export const REDIS = "chaos-redis.service";
export const HOLD = "chaos-hold.service";
export const HOLD_MOUNT = "mnt-hold.mount";
export const exclusiveUnits = [REDIS, HOLD, HOLD_MOUNT, LOCAL] as const;
export const plainUnits = [1, 2, 3].map((number) => `chaos-plain@${number}.service`);

/** What fills the disk of a member. */
export const FILLER = "/var/lib/flotilla/filler";

/** Where this file is, the machine does not see all that the others share. */
export const NAS_HIDDEN = "/srv/nas/hidden";

/** The unit of what keeps a machine busy. */
export const LOOPS = "chaos-loops.service";

/** So far apart that a reading of one machine's clock, taken for another's, would end in a fence or in no fence at all. */
const BOOT_CLOCK_OFFSETS_S = [5_000, 100, 90_000];

/** Short, so that faults outlast them. The third exclusive service has none. */
const DELAYS: Readonly<Record<string, string>> = { [REDIS]: "2s", [HOLD]: "5s" };

const here = (name: string) => fileURLToPath(new URL(name, import.meta.url));

export async function openSite({ isPaired, hasDevices, hasDelays, say }: SiteOptions): Promise<Site> {
  const name = process.env["FLOTILLA_RIG"] ?? "chaos";
  const rig = await openRig({
    ...{ name, machines: 3, isOff: true, bootClockOffsetsS: BOOT_CLOCK_OFFSETS_S, say },
  });

  detachLeftDisks(rigHome);
  const disk = attachDisks(rig);
  const shared = `${rig.storage.directory}/chaos`;
  for (const directory of [shared, `${rig.storage.directory}/data`]) mkdirSync(directory);
  chmodSync(shared, 0o1777);
  for (const script of ["writer.sh", "hold.sh"]) copyFileSync(here(script), `${shared}/${script}`);
  await Promise.all(rig.machines.map((machine: Machine) => machine.boot()));
  say("bootstrapping");

  const cluster = await bootstrapCluster(rig);
  await cluster.expect("load", unitFile("mnt-data.mount"));
  await cluster.expect("submit", here("units/chaos-plain@.service"));

  const fileOf = (unit: string): string => {
    const delay = hasDelays && DELAYS[unit] ? `[X-Flotilla]\nFailoverDelay=${DELAYS[unit]}\n` : "";
    writeFileSync(`${rig.directory}/${unit}`, `${readFileSync(here(`units/${unit}`), "utf8")}${delay}`);
    return `${rig.directory}/${unit}`;
  };

  await cluster.expect("start", ...[REDIS, HOLD_MOUNT, HOLD].map(fileOf));
  await cluster.expect("start", ...plainUnits);
  await startLocal(cluster);

  const recording = record({
    addresses: rig.machines.map(({ address }) => address),
    dataDirectory: `${rig.storage.directory}/data/redis`,
    local: localAssignment(rig),
  });

  const desk = hasDevices ? await installDevices(cluster) : undefined;
  return { ...cluster, disk, recording, shared, desk, isPaired };
}

async function installDevices({ rig, expect }: Cluster): Promise<PowerDesk> {
  const desk = await openPowerDesk(rig);
  const password = `${rig.directory}/desk-password`;
  writeFileSync(password, "tide\n", { mode: 0o600 });

  for (const { name, address } of rig.machines) {
    await expect(
      ...["machine", "set-fence", address, "--agent=fence_rig", `--set=plug=${name}`],
      `--secret=password=@${password}`,
    );
  }

  return desk;
}
