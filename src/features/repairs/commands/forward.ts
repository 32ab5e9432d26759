// `flotillactl forward` listens on this computer's loopback, and passes each connection to a port of a service. It asks
// the cluster for the service's machine each time, so that new connections follow a move. relay.ts carries the data.

import { once } from "node:events";
import { type AddressInfo, createServer, type Server, type Socket } from "node:net";
import { type Command, InvalidArgumentError } from "commander";
import type { GlobalOptions } from "../../../cli/arguments/global-options.ts";
import { onExit } from "../../../cli/exit.ts";
import { callMachine } from "../../../cli/machines/names.ts";
import { print, tell } from "../../../cli/output/terminal.ts";
import { openSession } from "../../../cli/session.ts";
import { describeError, FlotillaError } from "../../../util/error.ts";
import { relayCommandLine } from "../scripts/command.ts";
import { openRelay, type Relay } from "./relay.ts";
import { locateService, startRemote } from "./remote.ts";

interface Ports {
  /** 0 stands for any free port. */
  readonly local: number;
  readonly remote: number;
}

const PORT_MAX = 65_535;

function parsePorts(given: string): Ports {
  const [, first, second] = /^(?:(\d+):)?(\d+)$/.exec(given) ?? [];
  const [local, remote] = [Number(first ?? second), Number(second)];
  if (local <= PORT_MAX && remote >= 1 && remote <= PORT_MAX) return { local, remote };

  throw new InvalidArgumentError(
    `Expected PORT or LOCAL:PORT, such as 8080:80, with TCP ports up to ${PORT_MAX}.`,
  );
}

async function forward(given: string, ports: Ports, _: unknown, command: Command): Promise<void> {
  const options = command.optsWithGlobals<GlobalOptions & { readonly machine?: string }>();
  const { client, signal, end } = await openSession(command);
  onExit(end);

  // A login stays open after a move, for the connections that still use it.
  const relays = new Map<string, Relay>();
  const findRelay = async (): Promise<{ readonly relay: Relay; readonly target: string }> => {
    const { unit, machine } = await locateService(client, given, options);
    const target = `port ${ports.remote} of ${unit.name} on ${callMachine(machine)}`;
    const known = relays.get(target);
    if (known && !known.hasEnded()) return { relay: known, target };

    const line = relayCommandLine(unit.name, ports.remote);
    const relay = openRelay(startRemote(options, machine, line, "pipe", signal), target);
    relays.set(target, relay);
    return { relay, target };
  };

  const first = await findRelay();
  await first.relay.check();

  let announced = first.target;
  const serve = async (socket: Socket): Promise<void> => {
    const { relay, target } = await findRelay();
    if (target !== announced) tell(`Forwarding new connections to ${target}`);
    announced = target;
    if (!socket.destroyed) await relay.carry(socket);
  };

  const sockets = new Set<Socket>();
  onExit(() => {
    for (const socket of sockets) socket.destroy();
  });

  const port = await listenOnLoopback(ports, given, (socket) => {
    // The error of a client concerns only its own connection.
    sockets.add(socket.on("error", () => {}).once("close", () => sockets.delete(socket)));
    void serve(socket)
      .catch((error: unknown) => signal.aborted || tell(`Warning: ${describeError(error)}`))
      .then(() => reset(socket));
  });

  print(`Forwarding 127.0.0.1:${port} to ${announced}; press Ctrl-C to stop`);
  if (!signal.aborted) await once(signal, "abort");
  throw new FlotillaError("interrupted", "interrupted");
}

/** Ends a connection after what it has received. A reset keeps the client from taking a part of an answer for the whole. */
function reset(socket: Socket): void {
  if (socket.writableEnded) socket.destroySoon();
  else if (!socket.destroyed) socket.write("", () => socket.destroyed || socket.resetAndDestroy());
}

/** Listens on IPv6 too, because `localhost` may mean either. Returns the port. @throws FlotillaError `port-unavailable` */
async function listenOnLoopback(
  ports: Ports,
  given: string,
  accept: (socket: Socket) => void,
): Promise<number> {
  const listen = async (host: string, port: number): Promise<Server> => {
    const server = createServer({ allowHalfOpen: true, pauseOnConnect: true, noDelay: true }, accept);
    onExit(() => server.close());
    await once(server.listen(port, host), "listening");
    return server;
  };

  try {
    const { port } = (await listen("127.0.0.1", ports.local)).address() as AddressInfo;
    await listen("::1", port).catch((error: NodeJS.ErrnoException) => {
      if (error.code !== "EADDRNOTAVAIL" && error.code !== "EAFNOSUPPORT") throw error;
    });
    return port;
  } catch (cause) {
    throw new FlotillaError("port-unavailable", `cannot listen on port ${ports.local} of this computer`, {
      cause,
      hint: `choose another local port, or 0 for any: flotillactl forward ${given} 0:${ports.remote}`,
    });
  }
}

export function define(command: Command): void {
  command
    .argument("<unit>", "service, instance of a template, or PROJECT-SERVICE of a Compose project")
    .argument(
      "<[local:]port>",
      "TCP port on which the service listens, inside its container if it has one; the local port is the same by default, and 0 chooses a free one",
      parsePorts,
    )
    .option("--machine <machine>", "for a global unit: the machine to connect to")
    .addHelpText(
      "after",
      `
Listens on this computer's loopback until Ctrl-C. The port need not be
published, and may be bound to loopback. New connections follow a move.
As for exec, you need an SSH login with root or sudo on the machine.`,
    )
    .action(forward);
}
