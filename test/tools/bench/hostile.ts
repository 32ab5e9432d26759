import { connect, type Socket } from "node:net";
import { sleep, systemClock } from "../../../src/util/clock.ts";
import { ask } from "../../api/served.ts";
import type { Cluster } from "../rig/cluster.ts";
import type { Machine } from "../rig/rig.ts";
import { apiSocketOf } from "./site.ts";

const SECONDS = 10;
const SILENT = 300;
const READERS = 60;
const BUS = "/run/systemd/private";

/** Keeps so many connections open, each opened again when it is cut off, and ends them after a while. */
async function crowd(count: number, open: () => Socket): Promise<void> {
  const sockets = new Set<Socket>();
  let isOver = false;

  const join = (): void => {
    const socket = open().on("error", () => {});
    sockets.add(socket);

    socket.on("close", () => {
      sockets.delete(socket);
      if (!isOver) setTimeout(join, 10);
    });
  };

  for (let n = 0; n < count; n++) join();
  await sleep(systemClock, SECONDS * 1_000);
  isOver = true;
  for (const socket of sockets) socket.destroy();
}

/** Connections to the leader's two ports that never say a word. */
export async function keepSilent(cluster: Cluster): Promise<void> {
  const { address } = await cluster.leader();
  let turn = 0;
  await crowd(SILENT, () => connect(turn++ % 2 === 0 ? 7400 : 7401, address));
}

/** Clients that ask for the largest listing and never read the answer. */
export async function neverRead(cluster: Cluster): Promise<void> {
  const path = apiSocketOf(await cluster.leader());
  await crowd(READERS, () => {
    const socket = connect(path).pause();
    socket.write("GET /v1/units?text=1 HTTP/1.1\r\nHost: flotilla\r\n\r\n");
    return socket;
  });
}

/** Requests of 30 MB, each a list of ten million empty objects. */
export async function sendCountlessValues(cluster: Cluster): Promise<void> {
  const socketPath = apiSocketOf(await cluster.leader());
  const raw = Buffer.from(`{"requests":[],"units":[${"{},".repeat(10_000_000)}{}]}`);
  for (let n = 0; n < 5; n++) {
    const { status, text } = await ask({ socketPath }, "POST", "/v1/dry-run", { raw });
    if (status !== 413) throw new Error(`expected a refusal, but got ${status}: ${text.slice(0, 200)}`);
  }
}

/** A machine whose systemd answers each connection with a message of 16 MiB, and is connected to again and again. */
export async function talkNonsense(machine: Machine): Promise<void> {
  const script = `
    const message = Buffer.alloc(16 * 2 ** 20);
    message.write("l");
    message[1] = 4;
    message[3] = 1;
    message.writeUInt32LE(message.length - 16, 4);
    const ok = Buffer.from("OK 0123456789abcdef0123456789abcdef\\r\\n");
    require("net").createServer((socket) => {
      socket.on("error", () => {}).once("data", () => socket.write(Buffer.concat([ok, message])));
    }).listen("${BUS}");`;

  const cut = "pkill -KILL -f 'sshd.*: [r]oot@notty'; true";
  await machine.exec("mv", BUS, `${BUS}.own`);

  const talking = machine.exec("timeout", String(SECONDS), "node", "-e", script).catch(() => {});
  try {
    for (let second = 0; second < SECONDS; second++) {
      await sleep(systemClock, 1_000);
      await machine.exec("sh", "-c", cut);
    }

    await talking;
  } finally {
    await machine.exec("mv", `${BUS}.own`, BUS);
    await machine.exec("sh", "-c", cut);
  }
}
