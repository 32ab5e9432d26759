import type { Boot } from "../machine/machine.ts";
import type { World } from "./world.ts";

// A model of sync-volumes/scripts/engine.sh and of DRBD, with one volume and a client that keeps writing to its service.

export const MIRRORED = "ledger.service";
const TICK_MS = 100;

/** The files of a copy. */
interface Image {
  readonly machine: string;
  readonly id: string;
  record: string;
  /** How many of the client's writes it has. */
  writes: number;
  /** DRBD's generations: a new one begins whenever a copy is written without its peer. */
  history: number[];
  isConsistent: boolean;
  isPeerOutdated: boolean;
}

/** A copy that is up. */
interface Device {
  readonly image: Image;
  readonly boot: Boot;
  order: Record<string, string>;
  disk: "current" | "unverified" | "partial" | "failed";
  mount: "yes" | "no" | "broken";
  peer?: Device | undefined;
  /** The ticks until a resynchronization ends, and until the page cache is flushed for an unmount. */
  unsynced: number;
  dirty: number;
}

type Around = Pick<World, "clock" | "random" | "cuts" | "judge" | "trace">;
export type Mirrors = ReturnType<typeof createMirrors>;

export function createMirrors(world: Around) {
  const mirrors = {
    world,
    images: new Set<Image>(),
    devices: new Map<string, Device>(),
    epochs: new Map<string, number>(),
    /** The machines whose disks return errors. */
    failing: new Set<string>(),
    /** The machines whose kernels lack DRBD. */
    withoutModule: new Set<string>(),
    /** Whether the operator has accepted a loss of writes, by a command or with MaxDataLoss=. */
    hasConsent: false,
    acknowledged: 0,
    generations: 0,
    /** How often a running machine has discarded writes that were not synced. */
    discards: 0,
    onReport: (_: Device): void => {},
    off: (machine: string): void => {
      const device = mirrors.devices.get(machine);
      mirrors.devices.delete(machine);
      if (device) disconnect(device);
    },
  };

  return mirrors;
}

export function runEngine(
  mirrors: Mirrors,
  machine: string,
  boot: Boot,
  [verb, , argument]: readonly string[],
  input = "",
): string {
  const { images, devices, epochs } = mirrors;
  const own = [...images].filter((image) => image.machine === machine);
  const up = devices.get(machine);

  if (verb === "survey") {
    const lines = own.map((image) => {
      const state = image === up?.image ? `up ${up.disk}` : `down ${attachedAs(image)}`;
      return `copy ${MIRRORED} ${image.id} ${state} ${2 ** 29} ${image.record}`;
    });
    if (mirrors.withoutModule.has(machine)) lines.push("missing the kernel module drbd: install it");

    return [`free ${2 ** 40}`, ...lines].join("\n");
  }

  if (verb === "delete") {
    for (const image of own) if (image.id === argument && image !== up?.image) images.delete(image);
    return "";
  }

  const order = Object.fromEntries(input.split("\n").map((line) => line.split(" ")));
  const epoch = Number(argument ?? order.epoch);
  if (epochs.size === 0) tick(mirrors);
  if (epoch < (epochs.get(machine) ?? 0)) return `epoch ${epochs.get(machine)}`;

  if (epoch !== epochs.get(machine)) {
    mirrors.world.trace(`${machine}: ${verb} ${order.role} ${order.mode} mount ${order.mount}`);
  }

  epochs.set(machine, epoch);
  if (up?.image.id !== order.copy) mirrors.off(machine);
  if (verb === "down") return "";
  if (mirrors.withoutModule.has(machine)) return `epoch ${epoch}\ndisk failed\nmount no`;

  const blank = {
    machine,
    id: order.copy,
    record: "",
    writes: 0,
    history: [],
    isConsistent: false,
    isPeerOutdated: false,
  };

  const mayCreate = order.mode === "create" || (order.role === "secondary" && order.mode === "alone");
  const image = own.find(({ id }) => id === order.copy) ?? (mayCreate ? blank : undefined);
  if (!image) return `epoch ${epoch}\ndisk missing\nmount no`;

  images.add(Object.assign(image, { record: order.record }));

  const device: Device = devices.get(machine) ?? {
    image,
    boot,
    order,
    disk: "failed",
    mount: "no",
    unsynced: 0,
    dirty: 0,
  };

  devices.set(machine, Object.assign(device, { order }));
  converge(mirrors, device);

  const { disk, mount, peer } = device;
  mirrors.onReport(device);

  const peerRole = peer && peer.mount !== "no" ? "primary" : "secondary";
  return `epoch ${epoch}\ndisk ${disk}\nmount ${mount}\npeer_disk ${peer?.disk}\npeer_role ${peerRole}\nunsynced ${peer?.unsynced}`;
}

const attachedAs = ({ isConsistent, isPeerOutdated }: Image): Device["disk"] =>
  !isConsistent ? "partial" : isPeerOutdated ? "current" : "unverified";

const mayWriteAlone = ({ order: { role, mode, peer } }: Device): boolean =>
  role === "primary" && mode !== "paired" && !(mode === "create" && peer);

function converge(mirrors: Mirrors, device: Device): void {
  const { order, image } = device;
  if (device.peer && !arePeers(device, device.peer)) disconnect(device);

  if (order.role === "secondary" && device.mount !== "no" && (order.mode !== "paired" || !device.peer)) {
    if (device.dirty > 0) mirrors.discards++;
    disconnect(device);

    // DRBD cannot write a new generation to a disk that it has detached.
    if (device.disk !== "failed") image.history.push(++mirrors.generations);
    device.mount = "no";
  }

  if (device.disk === "failed" && device.mount === "no" && !mirrors.failing.has(image.machine)) {
    disconnect(device);
    device.disk = attachedAs(image);
  }

  if (mayWriteAlone(device)) {
    const isForced =
      order.mode === "create"
        ? device.disk !== "failed"
        : order.mode === "force" && device.disk === "unverified";

    if (isForced && order.mode === "force" && !mirrors.hasConsent) {
      mirrors.world.judge.object(`the unverified copy on ${image.machine} is used without consent`);
    }

    if (isForced) complete(device);
    if (device.disk === "current" && (device.peer?.mount !== "no" || device.peer.disk === "failed")) {
      disconnect(device);
    }

    outdatePeer(mirrors, device);
  }

  const isMirroring = device.peer?.disk === "current" && device.peer.mount === "no";
  if (
    order.mount === "yes" &&
    device.mount === "no" &&
    device.disk === "current" &&
    (isMirroring || mayWriteAlone(device))
  ) {
    device.mount = "yes";
  }
}

function complete(device: Device): void {
  device.disk = "current";
  Object.assign(device.image, { isConsistent: true, isPeerOutdated: false });
}

function outdatePeer(mirrors: Mirrors, device: Device): void {
  if (device.peer || device.image.isPeerOutdated || device.disk !== "current" || !mayWriteAlone(device)) {
    return;
  }

  device.image.isPeerOutdated = true;
  device.image.history.push(++mirrors.generations);
}

function notify({ boot }: Device): void {
  for (const watcher of boot.watchers) watcher(boot.systemd.state("flotilla-sync-event.service"));
}

function disconnect(device: Device): void {
  for (const side of device.peer ? [device, device.peer] : []) {
    side.peer = undefined;
    notify(side);
  }
}

const arePeers = (a: Device, b: Device): boolean =>
  a.order.peer_copy === b.image.id && b.order.peer_copy === a.image.id && a.order.secret === b.order.secret;

const isReachable = ({ cuts }: Around, { image: a }: Device, { image: b }: Device): boolean =>
  !cuts.has(a.machine, b.machine) && !cuts.has(b.machine, a.machine);

function mayConnect({ peer, disk, order, mount, image }: Device): boolean {
  if (peer || disk === "failed") return false;
  if (order.mode === "create") return true;

  return order.role === "primary"
    ? disk !== "partial" && (mount === "no" || image.isPeerOutdated)
    : mount === "no";
}

function connect({ random }: Around, a: Device, b: Device): void {
  const isAncestor = (old: Device, young: Device) =>
    old.image.history.every((id, n) => young.image.history[n] === id);

  const pair = [a, b];
  const isBlank = pair.every(({ disk }) => disk === "partial");
  const isEqual = pair.every(({ disk }) => disk !== "partial") && isAncestor(a, b) && isAncestor(b, a);
  if (isBlank && pair.some(({ order }) => order.mode !== "create")) return;

  if (isBlank || isEqual) {
    pair.forEach(complete);
  } else {
    const target =
      pair.find(({ disk }) => disk === "partial") ??
      pair.find((one) => isAncestor(one, one === a ? b : a)) ??
      pair.find(({ order }) => order.role === "secondary" && order.mode !== "paired");
    if (target?.mount !== "no") return;

    const source = target === a ? b : a;
    [source.disk, source.image.isPeerOutdated] = ["current", true];
    [target.disk, target.image.isConsistent, target.unsynced] = ["partial", false, Math.ceil(random() * 20)];
  }

  [a.peer, b.peer] = [b, a];
}

function tick(mirrors: Mirrors): void {
  const { world, devices } = mirrors;
  world.clock.after(TICK_MS, () => tick(mirrors));

  for (const device of devices.values()) {
    const { image, peer } = device;
    if (mirrors.failing.has(image.machine) && device.disk !== "failed") {
      device.disk = "failed";
      notify(device);

      // Until then, the primary acknowledges writes alone.
      if (device.mount === "no") device.boot.life.clock.after(3 * TICK_MS, () => disconnect(device));
    }

    if (peer && !isReachable(world, device, peer)) {
      disconnect(device);
    } else if (peer?.disk === "current" && device.disk === "partial" && --device.unsynced <= 0) {
      Object.assign(image, { writes: peer.image.writes, history: [...peer.image.history] });
      [device, peer].forEach(complete);
      notify(peer);
    }

    outdatePeer(mirrors, device);
    for (const other of devices.values()) {
      if (
        arePeers(device, other) &&
        mayConnect(device) &&
        mayConnect(other) &&
        isReachable(world, device, other)
      ) {
        connect(world, device, other);
      }
    }

    if (device.mount !== "no") write(mirrors, device);
  }
}

function write(mirrors: Mirrors, device: Device): void {
  const { image, peer, boot, order } = device;
  const disks = [device, peer].flatMap((one) => (one?.disk === "current" ? one.image : []));
  if (disks.length === 0) device.mount = "broken";
  else if (!peer && !image.isPeerOutdated) return;

  if (order.mount === "no") {
    if (--device.dirty > 0) return;
    device.mount = "no";
    notify(device);
  }

  if (device.mount !== "yes" || boot.systemd.state(MIRRORED).active !== "active") return;

  const lost = mirrors.acknowledged - disks[0]!.writes;
  if (lost > 0) {
    mirrors.world.judge.object(`lost_acks: ${MIRRORED} runs on ${image.machine} without ${lost} writes`);
  }

  if (disks.length === 1 && peer?.image.history.at(-1) === image.history.at(-1)) {
    disks[0]!.history.push(++mirrors.generations);
  }

  mirrors.acknowledged++;
  for (const disk of disks) disk.writes = mirrors.acknowledged;
  device.dirty = 10;
}

/** Whether a mounted copy and its peer have every write. */
export const isRedundant = ({ devices, acknowledged }: Mirrors): boolean =>
  [...devices.values()].some(
    (device) =>
      device.mount === "yes" &&
      [device, device.peer].every((one) => one?.disk === "current" && one.image.writes === acknowledged),
  );
