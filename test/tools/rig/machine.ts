import { connect } from "node:net";
import { haltCgroup, limitCpu, limitMemory, setFrozen } from "./cgroup.ts";
import type { Identity } from "./disk.ts";
import { type Link, linkOf } from "./link.ts";
import { bridgeOf, farBridgeOf, setCable, setWays } from "./network.ts";
import { consoleTail, cutPower, powerOn, supervisorPid, sweep } from "./power.ts";
import { waitUntil } from "./process.ts";

/** Whose kernel a machine runs on: the host's (systemd-nspawn), one of its own (user-mode-linux), or Debian's (QEMU). */
export type Kernel = "host" | "own" | "debian";

/** What the host needs to know to run a machine, and how it gets at what is in it. */
export interface Chassis {
  readonly kernel: Kernel;
  /** Where its disk, its console log and its pid files are. */
  readonly directory: string;
  /** Its name among all rigs: `fl17m1`. */
  readonly fullName: string;
  /** Its host name: `m1`. */
  readonly name: string;
  /** What keeps it on: a program of the host, in a process group of its own, that ends when the machine is off. */
  readonly supervisor: readonly string[];
  /** See Machine. */
  bootId(): string | undefined;
  exec(argv: readonly string[]): Promise<string>;
  /** Asks its systemd for an orderly shutdown or reboot, and does not wait for it. */
  shutDown(how: "poweroff" | "reboot"): Promise<void>;
  /** Whatever it sends to `address` goes to a card that nobody has. */
  loseWay(address: string): void;
  /** Undoes that; a machine that is off has nothing to undo. */
  findWays(): void;
}

/** A whole systemd machine, with the buttons and cables that a person in front of it would have. */
export interface Machine extends Identity {
  readonly kernel: Kernel;
  /** Its host name: `m1`. */
  readonly name: string;
  readonly address: string;
  /** Its state on the host: `console.log`, and `upper`, its disk (after a power cut, see `mountRootDisk`). */
  readonly directory: string;
  readonly link: Link;
  isRunning(): boolean;
  /** Fresh at each boot; undefined when it is off or only starting. */
  bootId(): string | undefined;
  /** Switches it on, and does not wait: for a machine that is cut off and cannot answer. */
  switchOn(): void;
  /** Switches it on and waits until sshd answers. */
  boot(): Promise<void>;
  /** Waits until sshd answers with its banner. */
  waitUp(limitMs?: number): Promise<void>;
  /** Cuts the power, so that every disk loses what was not synced. The kernel still closes the connections: peers get a FIN. */
  kill(): Promise<void>;
  /** Cuts the power so that nobody hears of it: the network goes first. It boots into a healed network. */
  vanish(): Promise<void>;
  /** Syncs its root disk, so that files that a test has put there survive a power cut. */
  sync(): Promise<void>;
  /** Orderly shutdown, as by the power button; resolves when it is off. */
  powerOff(): Promise<void>;
  /** Orderly reboot; resolves when sshd answers again. */
  reboot(): Promise<void>;
  /** Cut off from the rest and from the host, but not from others that are cut off; the carrier stays up. It outlives a reboot. */
  partition(): void;
  /** A partition in one direction: it speaks and hears nothing. */
  deafen(): void;
  /** A partition in the other direction: it hears and nobody hears it. */
  mute(): void;
  /** What it sends to this one other machine is lost. Both towards each other make a broken link. */
  shun(other: Pick<Machine, "address">): void;
  /** Ends a partition of any kind. */
  heal(): void;
  isPartitioned(): boolean;
  /** The cable is out: no carrier, and networkd drops the address. A boot puts it back. */
  unplug(): void;
  plug(): void;
  /** The whole machine stands still: a hung host, a paused virtual machine. */
  freeze(): void;
  /** The same, without waiting for processes that are blocked in the kernel. */
  halt(): void;
  thaw(): void;
  /** Limits it to this share of a core, until its next boot. `undefined` lifts the limit. */
  limitCpu(cores: number | undefined): void;
  /** From here on a unit gets no more than so many bytes of memory besides what it has, until it is started again. */
  limitMemory(unit: string, bytes: number): void;
  /**
   * Runs a program inside; gives its stdout, throws when it fails. On the host's kernel it needs no network, and is not
   * frozen with the machine; a kernel of its own is reached by SSH only.
   */
  exec(...argv: string[]): Promise<string>;
}

const BOOT_LIMIT_MS = { host: 60_000, own: 400_000, debian: 400_000 } as const;
const SHUTDOWN_LIMIT_MS = 90_000;

/** A failure shows what the machine was waiting for halfway, because systemd's own timeout removes the evidence. */
async function awaitShutdown(chassis: Chassis, what: string, isDone: () => boolean): Promise<void> {
  let state = "";
  const inspection = setTimeout(async () => {
    const script =
      "timeout 5 systemctl list-jobs; ps axfww -o pid,stat,etime,wchan:20,unit,args | cut -c -200";
    state = await chassis.exec(["sh", "-c", script]).catch(String);
  }, SHUTDOWN_LIMIT_MS / 2);

  await waitUntil(SHUTDOWN_LIMIT_MS, what, isDone)
    .catch(({ message }) => Promise.reject(new Error(`${message}\n${state}`)))
    .finally(() => clearTimeout(inspection));
}

/** Whether an SSH server shows its banner at `address` in time. An accepted probe is not abandoned, because each one costs a slow sshd a process. */
function hasBanner(address: string, limitMs: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect({ host: address, port: 22 });

    const finish = (isUp: boolean) => {
      socket.destroy();
      resolve(isUp);
    };

    socket.setTimeout(1_000, () => finish(false));

    // Keepalives end the wait if the machine reboots meanwhile.
    socket.once("connect", () => socket.setTimeout(limitMs).setKeepAlive(true, 1_000));
    socket.once("data", (data) => finish(data.toString("latin1").startsWith("SSH-")));
    socket.once("error", () => finish(false));
    socket.once("end", () => finish(false));
  });
}

/** Asks the machine itself, because polling its sshd would trip a rate limit or a ban. */
function isListening(chassis: Chassis, address: string): Promise<boolean> {
  const script = `until systemctl -q is-active ssh ssh.socket && [ "$(ip -o addr show to "$0" -tentative)" ]; do sleep 0.2; done`;
  return chassis.exec(["sh", "-c", script, address]).then(
    () => true,
    () => false,
  );
}

/** The machine in this chassis, whether it is on or not. */
export function machineIn(
  chassis: Chassis,
  number: number,
  address: () => string,
  identity: Identity,
  hasProfile: boolean,
): Machine {
  const { directory, fullName, name, kernel } = chassis;
  const link = linkOf(directory, fullName);
  const machine: Machine = {
    ...identity,
    ...{ kernel, name, directory, link },
    get address() {
      return address();
    },
    isRunning: () => supervisorPid(directory) !== undefined,
    bootId: chassis.bootId,
    switchOn: () => {
      if (machine.isRunning()) return;
      sweep(directory, fullName);
      powerOn(chassis);
    },
    boot: async () => {
      // A machine that has unmounted its /proc is about to boot again or to be off: only its supervisor knows which.
      const isDecided = () => !machine.isRunning() || machine.bootId() !== undefined;
      await waitUntil(SHUTDOWN_LIMIT_MS, `${name} is on or off`, isDecided);
      machine.switchOn();
      await machine.waitUp();
    },
    waitUp: async (limitMs = BOOT_LIMIT_MS[kernel]) => {
      const answers = async () => {
        if (!machine.isRunning()) throw new Error(`${name} went off:\n${consoleTail(directory)}`);
        if (!hasProfile) return await hasBanner(address(), limitMs);
        return machine.bootId() !== undefined && (await isListening(chassis, address()));
      };

      await waitUntil(limitMs, `${name}: sshd at ${address()} answers`, answers);
    },
    kill: async () => {
      cutPower(chassis);
      sweep(directory, fullName);
    },
    vanish: async () => {
      machine.partition();
      await machine.kill();
      machine.heal();
    },
    sync: async () => void (await chassis.exec(["sync", "-f", "/"])),
    powerOff: async () => {
      if (!machine.isRunning()) return;

      await chassis.shutDown("poweroff");
      await awaitShutdown(chassis, `${name} is off`, () => !machine.isRunning());
      sweep(directory, fullName);
    },
    reboot: async () => {
      const before = machine.bootId();
      await chassis.shutDown("reboot");

      const isNew = () => machine.bootId() !== undefined && machine.bootId() !== before;
      await awaitShutdown(chassis, `${name} boots again`, isNew);
      await machine.waitUp();
    },
    partition: () => link.connectTo(farBridgeOf(number)),
    deafen: () => setWays(fullName, { hears: false, speaks: true }),
    mute: () => setWays(fullName, { hears: true, speaks: false }),
    shun: (other) => chassis.loseWay(other.address),
    heal: () => {
      chassis.findWays();
      link.connectTo(bridgeOf(number));
      setWays(fullName, { hears: true, speaks: true });
    },
    isPartitioned: () => link.bridge() === farBridgeOf(number),
    unplug: () => setCable(fullName, false),
    plug: () => setCable(fullName, true),
    freeze: () => setFrozen(fullName, true),
    halt: () => haltCgroup(fullName),
    thaw: () => setFrozen(fullName, false),
    limitCpu: (cores) => limitCpu(fullName, cores),
    limitMemory: (unit, bytes) => limitMemory(fullName, unit, bytes),
    exec: (...argv) => chassis.exec(argv),
  };

  return machine;
}

/** Cuts these machines off from everything, including each other, for the same seconds. */
export async function blackOut(machines: readonly Machine[], seconds: number): Promise<void> {
  for (const { link } of machines) link.prepare();
  await Promise.all(machines.map(({ link }) => link.blackOut(seconds)));
}

/** Cuts the power of these machines at the same moment, so that none notices the loss of another. */
export async function vanishTogether(machines: readonly Machine[]): Promise<void> {
  for (const machine of machines) machine.halt();
  for (const machine of machines) await machine.vanish();
}
