import { connect, type Socket } from "node:net";

const REPLY_MS_MAX = 300;

/** Connects to the redis on `host`; a socket that is silent for too long is destroyed. */
export function openRedis(host: string, port = 6379): Promise<Socket> {
  return new Promise((resolve, reject) => {
    const socket = connect({ host, port, noDelay: true });
    socket.setTimeout(REPLY_MS_MAX, () => socket.destroy(new Error("redis is silent")));
    socket.on("connect", () => resolve(socket));
    socket.on("error", reject);
  });
}

/** Sends a command that redis answers with a number. */
export const askNumber = async (socket: Socket, command: string): Promise<number> =>
  Number(await ask(socket, command, /^:(\d+)\r\n$/));

export const expectOk = (socket: Socket, command: string) => ask(socket, command, /^\+(OK)\r\n$/);

function ask(socket: Socket, command: string, reply: RegExp): Promise<string> {
  return new Promise((resolve, reject) => {
    // A socket that ended between two commands tells nobody any more.
    if (socket.destroyed) throw new Error("redis has closed the connection");

    const settle = (answer: Buffer | Error) => {
      socket.off("data", settle).off("error", settle).off("close", closed);
      const value = reply.exec(String(answer))?.[1];
      if (value !== undefined) resolve(value);
      else reject(answer instanceof Error ? answer : new Error(String(answer)));
    };

    const closed = () => settle(new Error("redis has closed the connection"));
    socket.on("data", settle).on("error", settle).on("close", closed);
    socket.write(`${command}\r\n`);
  });
}
