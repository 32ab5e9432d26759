// Packet captures, with which tests show what an observer of the network could read.

import { spawn } from "node:child_process";
import { once } from "node:events";
import type { HostPackage } from "./install.ts";
import { initPid } from "./power.ts";
import type { Machine } from "./rig.ts";

export const tcpdump: HostPackage = { name: "tcpdump", provides: "tcpdump" };

/** The packets that pass during `action`. */
async function capture(prefix: readonly string[], args: readonly string[], action: () => Promise<unknown>) {
  const [program = "", ...words] = [
    ...prefix,
    "tcpdump",
    "-nU",
    "--immediate-mode",
    "-B",
    "65536",
    "-w-",
    ...args,
  ];

  const child = spawn(program, words);
  const chunks: Buffer[] = [];
  child.stdout.on("data", (chunk: Buffer) => chunks.push(chunk));

  const closed = once(child, "close");

  let messages = "";
  child.stderr.on("data", (chunk) => (messages += chunk));

  while (!messages.includes("listening on") && child.exitCode === null) {
    await Promise.race([once(child.stderr, "data"), closed]);
  }

  await action().finally(() => child.kill());
  await closed;

  if (!/^0 packets dropped by kernel/m.test(messages)) {
    throw new Error(`the capture is incomplete: ${messages}`);
  }

  return Buffer.concat(chunks);
}

export interface MeshCapture {
  /** All packets on the rig's bridge. */
  readonly outside: Buffer;
  /** The packets on one machine's interface of the mesh, before their encryption. */
  readonly inside: Buffer;
}

export const captureBridge = (machine: Machine, action: () => Promise<unknown>): Promise<Buffer> =>
  capture([], ["-i", machine.link.bridge()], action);

export const captureBetween = (
  one: Machine,
  other: Machine,
  action: () => Promise<unknown>,
): Promise<Buffer> =>
  capture([], ["-i", one.link.bridge(), `host ${one.address} and host ${other.address}`], action);

export async function captureMesh(machine: Machine, action: () => Promise<unknown>): Promise<MeshCapture> {
  const enter = ["nsenter", "--net", "--target", `${initPid(machine.directory)}`];
  let inside: Buffer = Buffer.alloc(0);
  const outside = await captureBridge(machine, async () => {
    inside = await capture(enter, ["-i", "flmesh"], action);
  });

  return { outside, inside };
}
