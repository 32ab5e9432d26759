// Slow and faulty links. On first use, a machine's port moves to a bridge of its own, which link.py connects to the rig's network.

import { spawn } from "node:child_process";
import { closeSync, existsSync, openSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { command } from "./command.ts";
import { attachPort, portOf } from "./network.ts";
import { readPidFile, signal, waitSync, writePidFile } from "./process.ts";

/** The path between two machines that both have this link. The host sees half of the round trip and of the loss. */
export interface LinkShape {
  readonly roundTripMs?: number;
  /** Of the packets in each direction. */
  readonly lossPercent?: number;
  /** Mbit/s in each direction; 0 is unlimited. */
  readonly megabits?: number;
  /** Packets that would wait longer than this for the bandwidth are dropped. */
  readonly queueMs?: number;
  /** Larger packets are dropped without an ICMP message; 0 is unlimited. */
  readonly mtu?: number;
}

export const perfectLink: Required<LinkShape> = {
  roundTripMs: 0,
  lossPercent: 0,
  megabits: 0,
  queueMs: 100,
  mtu: 0,
};

/** A machine's connection to the rig. Its state is in files, so it outlives reboots and this process. */
export interface Link {
  /** The rig's bridge at its far end. */
  bridge(): string;
  connectTo(bridge: string): void;
  /** Starts link.py, which takes a moment, unless it runs. The methods below do so too. */
  prepare(): void;
  /** Replaces the whole shape, so `{}` restores a perfect link. */
  shape(shape: LinkShape): void;
  /** Drops all frames from now on, and resolves afterwards. The length is exact, however busy this process is. */
  blackOut(seconds: number): Promise<void>;
}

const program = fileURLToPath(new URL("./link.py", import.meta.url));
const START_LIMIT_MS = 20_000;

export function linkOf(directory: string, fullName: string): Link {
  const settingsFile = `${directory}/link.json`;
  const pidFile = `${directory}/link.pid`;
  const logFile = `${directory}/link.log`;

  // These are named like ports, so they are removed with the rig, which also ends link.py.
  const ownBridge = portOf(`${fullName}b`);
  const machineEnd = `${fullName}m`;
  const networkEnd = `${fullName}n`;
  const isShaped = (): boolean => existsSync(pidFile);
  const bridge = (): string => readFileSync(`${directory}/network`, "utf8");

  function connectTo(network: string): void {
    const nearest = isShaped() ? ownBridge : network;
    writeFileSync(`${directory}/network`, network);

    // The supervisor reads it at each boot, so that a reboot does not heal a partition.
    writeFileSync(`${directory}/bridge`, nearest);
    attachPort(networkEnd, network);
    attachPort(fullName, nearest);
  }

  function writeSettings(settings: LinkShape & { readonly blackoutUntil: number }): void {
    writeFileSync(`${settingsFile}.new`, JSON.stringify(settings));
    renameSync(`${settingsFile}.new`, settingsFile);
  }

  function startProgram(): number {
    const taps = [machineEnd, networkEnd].map(portOf);
    command("ip", "link", "add", ownBridge, "type", "bridge");
    for (const tap of taps) command("ip", "tuntap", "add", "dev", tap, "mode", "tap");

    // With ARP, the host would answer on the machine's own bridge, and bypass the link.
    for (const device of [ownBridge, ...taps]) {
      command("ip", "link", "set", device, "arp", "off", "txqueuelen", "10000", "up");
    }

    writeSettings({ ...perfectLink, blackoutUntil: 0 });
    const log = openSync(logFile, "w");
    const child = spawn("nice", ["-n", "-39", "/usr/bin/python3", program, settingsFile, ...taps], {
      detached: true,
      stdio: ["ignore", log, log],
    });

    closeSync(log);
    child.unref();

    const output = (): string => readFileSync(logFile, "utf8");
    if (child.pid === undefined || !waitSync(START_LIMIT_MS, () => output().includes("ready\n"))) {
      throw new Error(`the link of ${fullName} does not start: ${output()}`);
    }

    return child.pid;
  }

  function prepare(): void {
    if (isShaped()) return;

    writePidFile(pidFile, startProgram());
    attachPort(machineEnd, ownBridge);
    connectTo(bridge());
  }

  function update(changes: LinkShape & { readonly blackoutUntil?: number }): void {
    const pid = readPidFile(pidFile);
    if (pid === undefined) {
      throw new Error(`the link of ${fullName} has failed: ${readFileSync(logFile, "utf8")}`);
    }

    writeSettings({ ...JSON.parse(readFileSync(settingsFile, "utf8")), ...changes });
    signal(pid, "SIGHUP");
  }

  return {
    bridge,
    connectTo,
    prepare,
    shape: (shape) => {
      prepare();
      update({ ...perfectLink, ...shape });
    },
    blackOut: async (seconds) => {
      prepare();
      update({ blackoutUntil: Date.now() + seconds * 1000 });
      await sleep(seconds * 1000);
    },
  };
}
