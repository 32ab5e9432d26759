import "../../features.ts";
import { spawn } from "node:child_process";
import { once } from "node:events";
import type { AddressInfo } from "node:net";
import ssh2 from "ssh2";
import { createBudget } from "../../../src/core/machine/ssh/budget.ts";
import { sessionsMin } from "../../../src/core/machine/ssh/channel.ts";
import { createArtifactStores } from "../../../src/features/artifacts/controller/connections.ts";
import { type Clock, systemClock } from "../../../src/util/clock.ts";

const keys = ssh2.utils.generateKeyPairSync("ecdsa", { bits: 256 });

/**
 * The artifact store of a machine, in a directory of this host, behind an SSH server on loopback. The server's login is noisy, and
 * it allows the fewest sessions that Flotilla supports.
 */
export async function sshStore(directory: string) {
  const clients = new Set<ssh2.Connection>();

  /** The verbs of the store's script that have been run. */
  const verbs: string[] = [];
  let sessions = 0;

  const run = (channel: ssh2.ServerChannel, command: string): void => {
    verbs.push(/ flotilla-artifacts (\w+)[^\\]*$/.exec(command)?.[1] ?? "");
    const child = spawn("sh", ["-c", `echo Welcome; ${command}`]);
    const closeInput = () => void child.stdin.end();

    // A refusal comes before the input is read.
    channel.pipe(child.stdin).on("error", () => channel.resume());
    channel.on("close", () => child.stdout.destroy()).on("close", closeInput);
    child.stdout.pipe(channel, { end: false });
    child.stderr.pipe(channel.stderr, { end: false });

    child.on("close", (exitCode) => {
      sessions--;
      channel.resume().exit(exitCode ?? 255);
      channel.end();
    });
  };

  const server = new ssh2.Server({ hostKeys: [keys.private] }, (client) => {
    clients.add(client);
    client.on("error", () => clients.delete(client));

    client.on("authentication", (attempt) =>
      attempt.method === "publickey" && keys.public.includes(attempt.key.data.toString("base64"))
        ? attempt.accept()
        : attempt.reject(),
    );

    client.on("session", (accept, reject) => {
      if (sessions >= sessionsMin) return reject();
      sessions++;
      accept().on("exec", (accept, _reject, { command }) => run(accept(), command));
    });
  });

  await once(server.listen(0, "127.0.0.1"), "listening");
  const { port } = server.address() as AddressInfo;
  const target = { address: "127.0.0.1", port, user: "root", hostKey: keys.public.trim() };
  const timers = new Set<() => void>();

  const clock: Clock = {
    ...systemClock,
    after: (ms, callback) => {
      const cancel = systemClock.after(ms, callback);
      timers.add(cancel);
      return cancel;
    },
  };

  const identity = { kind: "key", privateKey: keys.private } as const;

  /** The machine is gone. */
  const disconnect = (): void => {
    server.close();
    for (const client of clients) client.end();
  };

  return {
    ...{ directory, verbs, disconnect },
    store: createArtifactStores(identity, clock, createBudget(clock), () => 2_400, directory)(target),
    sessions: () => sessions,
    end: () => {
      disconnect();
      for (const cancel of timers) cancel();
    },
  };
}
