import { connect, type Socket } from "node:net";

// As much of the MySQL protocol as one counter needs: a login without a password, and statements that answer "OK".

const PORT = 3306;
const REPLY_MS_MAX = 2_000;
const MAX_PACKET = 1 << 24;

/** CLIENT_LONG_PASSWORD, CLIENT_PROTOCOL_41, CLIENT_TRANSACTIONS, CLIENT_SECURE_CONNECTION, CLIENT_PLUGIN_AUTH. */
const CAPABILITIES = 0x1 | 0x200 | 0x2000 | 0x8000 | 0x80000;
const UTF8MB4 = 45;

/** Connects as the user `visitor`; a socket that is silent for too long is destroyed. */
export async function openMariadb(host: string): Promise<Socket> {
  const socket = connect({ host, port: PORT, noDelay: true });
  socket.setTimeout(REPLY_MS_MAX, () => socket.destroy(new Error("mariadb is silent")));
  await packet(socket); // Its greeting.

  const login = Buffer.alloc(32);
  login.writeUInt32LE(CAPABILITIES, 0);
  login.writeUInt32LE(MAX_PACKET, 4);
  login.writeUInt8(UTF8MB4, 8);

  const rest = Buffer.from("visitor\0\0mysql_native_password\0");
  send(socket, 1, Buffer.concat([login, rest]));

  let answer = await packet(socket);

  // It asks for the password once more, by the method of its choice: there is none.
  if (answer.body[0] === 0xfe) {
    send(socket, answer.sequence + 1, Buffer.alloc(0));
    answer = await packet(socket);
  }

  expectOk(answer.body);
  return socket;
}

/** Does a statement; gives its last insert id. */
export async function doInMariadb(socket: Socket, sql: string): Promise<number> {
  send(socket, 0, Buffer.from(`\x03${sql}`));
  const { body } = await packet(socket);
  expectOk(body);

  const affected = lengthEncoded(body, 1);
  return lengthEncoded(body, affected.next).value;
}

function expectOk(body: Buffer): void {
  if (body[0] !== 0) throw new Error(`mariadb: ${body.subarray(9).toString() || "an answer without sense"}`);
}

function send(socket: Socket, sequence: number, body: Buffer): void {
  const head = Buffer.alloc(4);
  head.writeUIntLE(body.length, 0, 3);
  head.writeUInt8(sequence, 3);
  socket.write(Buffer.concat([head, body]));
}

/** The next packet; nothing comes that was not asked for. */
function packet(socket: Socket): Promise<{ readonly sequence: number; readonly body: Buffer }> {
  return new Promise((resolve, reject) => {
    if (socket.destroyed) throw new Error("mariadb has closed the connection");

    let bytes = Buffer.alloc(0);

    const settle = (answer: Buffer | Error) => {
      for (const [event, listener] of listeners) socket.off(event, listener);
      if (answer instanceof Error) reject(answer);
      else resolve({ sequence: answer.readUInt8(3), body: answer.subarray(4) });
    };

    const onData = (chunk: Buffer) => {
      bytes = Buffer.concat([bytes, chunk]);
      const length = bytes.length < 4 ? Number.POSITIVE_INFINITY : bytes.readUIntLE(0, 3) + 4;
      if (bytes.length >= length) settle(bytes.subarray(0, length));
    };

    const listeners = [
      ["data", onData],
      ["error", (error: Error) => settle(error)],
      ["close", () => settle(new Error("mariadb has closed the connection"))],
    ] as const;

    for (const [event, listener] of listeners) socket.on(event, listener);
  });
}

function lengthEncoded(body: Buffer, at: number): { readonly value: number; readonly next: number } {
  const first = body.readUInt8(at);
  const bytes = first < 0xfb ? 0 : first === 0xfc ? 2 : first === 0xfd ? 3 : 6;
  return bytes === 0
    ? { value: first, next: at + 1 }
    : { value: body.readUIntLE(at + 1, bytes), next: at + 1 + (bytes === 6 ? 8 : bytes) };
}
