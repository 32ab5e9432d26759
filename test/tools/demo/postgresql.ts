import { on } from "node:events";
import { connect, type Socket } from "node:net";

// As much of PostgreSQL's protocol as one counter needs: a login without a password, and statements that answer with one row.

const PORT = 5432;
const REPLY_MS_MAX = 2_000;
const PROTOCOL_3 = 196_608;
const UPDATE = "UPDATE visits SET seen = seen + 1 RETURNING seen";

interface Message {
  readonly type: string;
  readonly body: Buffer;
}

/** Connects without a password; a socket that is silent for too long is destroyed. */
export async function openPostgresql(host: string, user = "visitor"): Promise<Socket> {
  const socket = connect({ host, port: PORT, noDelay: true });
  socket.setTimeout(REPLY_MS_MAX, () => socket.destroy(new Error("postgresql is silent")));

  const protocol = Buffer.alloc(4);
  protocol.writeInt32BE(PROTOCOL_3);
  await ask(socket, "", Buffer.concat([protocol, Buffer.from(`user\0${user}\0database\0postgres\0\0`)]));
  return socket;
}

/** Counts one visit; it is committed when the answer is there. */
export async function countInPostgresql(socket: Socket): Promise<number> {
  return Number(await queryPostgresql(socket, UPDATE));
}

/** Runs statements that return a single value, and returns it as text. */
export async function queryPostgresql(socket: Socket, sql: string): Promise<string> {
  const row = (await ask(socket, "Q", Buffer.from(`${sql}\0`))).find(({ type }) => type === "D");

  // The number of columns, the length of the first, and its text.
  if (row === undefined) throw new Error("postgresql: an answer without a row");
  return row.body.subarray(6).toString();
}

/** Sends a message, and gives all that comes until the server is ready for the next. */
async function ask(socket: Socket, type: string, body: Buffer): Promise<readonly Message[]> {
  if (socket.destroyed) throw new Error("postgresql has closed the connection");

  const length = Buffer.alloc(4);
  length.writeInt32BE(body.length + length.length);

  const chunks = on(socket, "data", { close: ["close"] });
  socket.write(Buffer.concat([Buffer.from(type), length, body]));

  let bytes = Buffer.alloc(0);
  for await (const [chunk] of chunks) {
    bytes = Buffer.concat([bytes, chunk as Buffer]);
    const messages = messagesIn(bytes);
    const refusal = messages.find(({ type }) => type === "E");
    if (refusal) throw new Error(`postgresql: ${refusal.body.toString().replaceAll("\0", " ")}`);
    if (messages.at(-1)?.type === "Z") return messages;
  }

  throw new Error("postgresql has closed the connection");
}

/** Those that are whole. */
function messagesIn(bytes: Buffer): Message[] {
  const messages: Message[] = [];
  for (let at = 0; at + 5 <= bytes.length;) {
    const end = at + 1 + bytes.readInt32BE(at + 1);
    if (end > bytes.length) break;

    messages.push({ type: bytes.toString("latin1", at, at + 1), body: bytes.subarray(at + 5, end) });
    at = end;
  }

  return messages;
}
