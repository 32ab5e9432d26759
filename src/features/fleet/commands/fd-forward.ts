// The --tunnel of fleetctl runs `fleetctl fd-forward` on a member, to reach the API's socket over SSH. This is that
// command.

import { existsSync } from "node:fs";
import { connect } from "node:net";
import type { Command } from "commander";
import { fleetSocket, LOCAL_SOCKET } from "../../../api/client/endpoint.ts";
import { describeError, FlotillaError } from "../../../util/error.ts";

/** The far end of a tunnel: copies stdin to the socket, and the socket to stdout. */
function forward(path: string): Promise<void> {
  return new Promise((resolve, reject) => {
    const socket = connect({ path, allowHalfOpen: true });
    socket.on("connect", () => {
      process.stdin.pipe(socket);
      socket.pipe(process.stdout, { end: false });
    });

    socket.on("error", (error) =>
      reject(new FlotillaError("endpoint-unreachable", `cannot reach ${path}: ${describeError(error)}`)),
    );

    socket.on("end", () => socket.end());
    socket.on("close", (hadError) => {
      process.stdin.unref?.();
      process.stdin.pause();
      if (!hadError) resolve();
    });
  });
}

/** fleetctl's own --tunnel asks for this path on a member. */
const isFleetSocket = (path: string) => path === fleetSocket || path === `/var${fleetSocket}`;

export function define(command: Command): void {
  command
    .argument("<socket>", "path of a Unix socket")
    .action((path: string) => forward(isFleetSocket(path) && !existsSync(path) ? LOCAL_SOCKET : path));
}
