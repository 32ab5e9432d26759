import { setTimeout as sleep } from "node:timers/promises";
import { standardLease, TOLERATED_BLACKOUT_MS } from "../../../src/core/lease/tolerance.ts";
import { currentCopies, SYNC_LIMIT_MS, type SyncCluster } from "../../e2e/fixtures/sync-cluster.ts";
import {
  acknowledgements,
  longestPauseMs,
  untilGrown,
  untilWriting,
  WRITER,
  WRITER_DATA,
  writerUnit,
} from "../../e2e/fixtures/sync-writer.ts";
import type { Choice } from "../chaos/fault.ts";
import { blackOut, vanishTogether } from "../rig/machine.ts";
import type { Machine } from "../rig/rig.ts";
import { until } from "../story/telling.ts";

/** The machines by their roles when a fault begins. */
export interface Scene extends Readonly<Record<Role, Machine>> {
  readonly site: SyncCluster;
  readonly choice: Choice;
  say(line: string): void;
  /** Registers work that follows the return of all machines. */
  afterwards(work: () => Promise<unknown>): void;
}

type Role = "primary" | "secondary" | "spare" | "leader";

const anyCopy = ({ choice }: Scene): Role => choice.among(["primary", "secondary"]);
const pause = ({ choice }: Scene, mostMs: number): Promise<void> => sleep(choice.between(0, mostMs));

async function lose(scene: Scene, role: Role, isPowerCut = scene.choice.isTrue(0.4)): Promise<void> {
  scene.say(`the ${role}, ${scene[role].name}, ${isPowerCut ? "loses its power" : "is cut off"}`);
  if (isPowerCut) await scene[role].vanish();
  else scene[role].partition();
}

/** The service has to continue without the machine, unless that returns at a random moment of the failover. */
async function loseOne(scene: Scene, role: Role, isPowerCut: boolean): Promise<void> {
  await lose(scene, role, isPowerCut);
  await (scene.choice.isTrue(0.6) ? untilWriting(scene.site) : pause(scene, 12_000));
}

const untilDrbd = (machine: Machine, state: RegExp): Promise<void> =>
  until(
    `DRBD on ${machine.name} shows ${state}`,
    async () => state.test(await machine.exec("sh", "-c", "[ ! -e /proc/drbd ] || cat /proc/drbd")),
    SYNC_LIMIT_MS,
  );

/** ext4 rejects writes to an immutable file although it is open, and the loop device turns that into I/O errors. */
async function failDisk(scene: Scene, role: Role): Promise<void> {
  const files = scene.choice.among(["data.img", "*.img"]);

  const chattr = (flag: string): Promise<string> =>
    scene[role].exec("find", "/var/lib/flotilla-copies", "-name", files, "-exec", "chattr", flag, "{}", "+");

  scene.say(`writes to ${files} fail on the ${role}, ${scene[role].name}`);
  await chattr("+i");
  scene.afterwards(() => chattr("-i"));
}

async function fillDisk(scene: Scene, role: Role): Promise<void> {
  scene.say(`the disk of the ${role}, ${scene[role].name}, is full`);
  await scene[role].exec(
    "sh",
    "-c",
    "fallocate -l 1T /filler; cat /dev/zero 2>&1 >/filler2 | grep 'No space'",
  );

  scene.afterwards(() => scene[role].exec("sh", "-ec", "rm -f /filler /filler2; sync -f /"));
}

/** The round has to keep both copies. The secondary goes first, so that its pause can be told from that of the move. */
async function rebootInTurn({ site, primary, secondary, say }: Scene): Promise<void> {
  const listCopies = async (): Promise<string[]> =>
    (
      await Promise.all([primary, secondary].map((machine) => machine.exec("ls", "/var/lib/flotilla-copies")))
    ).flatMap((text) => text.trim().split("\n"));

  const [before, bootId, beganMs] = [await listCopies(), secondary.bootId(), Date.now()];

  const reportPause = async (): Promise<void> => {
    await until(
      "the secondary has rebooted",
      () => ![bootId, undefined].includes(secondary.bootId()),
      SYNC_LIMIT_MS,
    );

    await untilWriting(site);
    say(`the reboot of the secondary paused writes for ${longestPauseMs(site, beganMs)} ms`);
  };

  await Promise.all([
    site.cluster.expect("machine", "reboot", "--rolling", secondary.name, primary.name),
    reportPause(),
  ]);

  const copies = await currentCopies(site);
  const isKept = [primary, secondary].every((machine) => copies.includes(machine));
  if (!isKept || (await listCopies()).some((copy) => !before.includes(copy))) {
    throw new Error("the reboots did not keep both copies");
  }
}

/** No disk has failed, so the survivor has every write, although it needs consent. */
async function loseAllAndOneForGood(scene: Scene): Promise<void> {
  const { cluster } = scene.site;
  const role = anyCopy(scene);
  scene.say(`all machines lose their power, and the ${role} stays off`);
  await vanishTogether(cluster.rig.machines);
  await Promise.all(cluster.rig.machines.map((machine) => machine !== scene[role] && machine.boot()));

  const isWaiting = async (): Promise<boolean> =>
    /is unlikely/.test((await cluster.unit(WRITER).catch(() => undefined))?.syncVolume?.problem ?? "");

  await until("the service waits for consent", isWaiting, SYNC_LIMIT_MS);
  await cluster.expect("data", "accept-loss", WRITER, "--yes", "--no-block");
  await untilWriting(scene.site);
}

/** A resize waits for pending writes, so the loss of the peer at that moment could block it. */
async function loseDuringGrowth(scene: Scene): Promise<void> {
  const { site } = scene;
  const mib = (await site.cluster.unit(WRITER))!.syncVolume!.bytes / 2 ** 20 + 64;
  await site.cluster.expect("start", "--replace", "--no-block", writerUnit(site, `DataStandby=sync ${mib}M`));
  await pause(scene, 1_500);
  await lose(scene, scene.choice.among(["primary", "secondary", "secondary"]));

  const home = await untilWriting(site);
  scene.afterwards(() => untilGrown(home, mib));
}

/** The writer exits when a write fails, so its survival also shows that every write has succeeded. */
async function blackOutBriefly(scene: Scene): Promise<void> {
  const { site, choice } = scene;
  const { machines } = site.cluster.rig;
  const whom = choice.among(["primary", "primary", "secondary", "all"] as const);
  const seconds = (choice.among([0.4, 1, 1]) * TOLERATED_BLACKOUT_MS) / 1000;

  const starts = (): string =>
    [acknowledgements(site).at(-1)?.processMs, ...machines.map((machine) => machine.bootId())].join();

  const before = starts();
  scene.say(`a blackout of ${seconds} s: ${whom}`);
  await blackOut(whom === "all" ? machines : [scene[whom]], seconds);
  await sleep(standardLease.ttlMs);
  await untilWriting(site);
  if (starts() !== before) throw new Error("a tolerated blackout has restarted the service or a machine");
}

/** A fault that leaves a good copy waits for new writes. The walk then brings all machines back. */
export const faults: Readonly<Record<string, (scene: Scene) => Promise<unknown>>> = {
  "primary-power": (scene) => loseOne(scene, "primary", true),
  "primary-partition": (scene) => loseOne(scene, "primary", false),
  secondary: (scene) => loseOne(scene, "secondary", scene.choice.isTrue(0.5)),
  blackout: blackOutBriefly,
  both: async (scene) => {
    await vanishTogether([scene.primary, scene.secondary]);
    const first = anyCopy(scene);
    scene.say(`both copies lose their power, and the ${first} returns first`);
    scene[first].switchOn();
    await pause(scene, 15_000);
  },
  "all-power": ({ site }) => vanishTogether(site.cluster.rig.machines),
  "all-power-one-dead": loseAllAndOneForGood,
  "rolling-reboot": rebootInTurn,
  // More than the volume has room for at first.
  "bulk-load": ({ primary }) =>
    primary.exec(
      "sh",
      "-ec",
      'dd if=/dev/zero of="$0" bs=1M count=480 conv=fsync; rm "$0"',
      `${WRITER_DATA}/bulk`,
    ),
  growth: loseDuringGrowth,
  "stale-copy": async (scene) => {
    await lose(scene, "secondary", false);
    await untilWriting(scene.site);
    await lose(scene, "primary");
    scene.secondary.heal();

    // Long enough for the lease to end, when only the stale copy could take over.
    await sleep(15_000);
  },
  rebuild: async (scene) => {
    const moving = scene.site.cluster.ctl(["move", WRITER, scene.spare.name]);

    // The fault may make the move fail.
    scene.afterwards(async () => scene.say(`the move exited with ${(await moving).code}`));
    await untilDrbd(scene.spare, /SyncTarget/);
    await lose(scene, scene.choice.among(["primary", "primary", "spare", "leader"]));
    await pause(scene, 15_000);
  },
  disk: async (scene) => {
    const role = anyCopy(scene);
    await failDisk(scene, role);

    const isElsewhere = async (): Promise<boolean> => (await untilWriting(scene.site)) !== scene[role];
    await until("the machine with the good disk writes", isElsewhere, SYNC_LIMIT_MS);
  },
  "disk-then-peer": async (scene) => {
    const role = anyCopy(scene);
    await failDisk(scene, role);
    await pause(scene, 3_000);
    await lose(scene, role === "primary" ? "secondary" : "primary", true);
  },
  "full-disk": async (scene) => {
    await fillDisk(scene, anyCopy(scene));
    await untilWriting(scene.site);
    await lose(scene, anyCopy(scene), false);
    await untilWriting(scene.site);
  },
  leader: async (scene) => {
    const role = anyCopy(scene);
    await lose(scene, role, false);
    await pause(scene, role === "primary" ? 12_000 : 3_000);
    await lose(scene, "leader");
    await untilWriting(scene.site);
  },
};
