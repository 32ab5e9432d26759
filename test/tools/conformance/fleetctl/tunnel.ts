import { spawn } from "node:child_process";
import { rmSync } from "node:fs";
import { createServer } from "node:net";
import { tryCommand } from "../../rig/command.ts";

/** What fleetctl's --tunnel runs on the far side for each connection; the path is its default endpoint. */
const FORWARDER = "fleetctl fd-forward /var/run/fleet.sock";

export interface Tunnel {
  /** A unix socket here; each connection to it has a forwarder of its own on the member. */
  readonly path: string;
  close(): void;
}

/** One login, and a channel of it for each connection, as fleetctl does it. `login` are the arguments of ssh before a command. */
export async function openTunnel(login: readonly string[], directory: string): Promise<Tunnel> {
  const path = `${directory}/fleet.sock`;
  const control = ["-S", `${directory}/login`];
  const shared = ["-o", "ControlMaster=auto", "-o", "ControlPersist=yes", "-o", "ServerAliveInterval=5"];

  const server = createServer({ allowHalfOpen: true }, (socket) => {
    const args = [...shared, ...control, ...login, FORWARDER];
    const { stdin, stdout } = spawn("ssh", args, { stdio: ["pipe", "pipe", "inherit"] });
    socket.pipe(stdin).on("error", () => socket.destroy());
    stdout.pipe(socket).on("error", () => stdin.end());
  });

  rmSync(path, { force: true });
  await new Promise<void>((resolve) => server.listen(path, resolve));

  return {
    path,
    close: () => {
      server.close();
      tryCommand("ssh", ["-O", "exit", ...control, ...login]);
    },
  };
}
