import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import ssh2 from "ssh2";

/** An SSH server on loopback that lets in who has one key, and a home of somebody who has it. */
export interface SshServer {
  readonly home: string;
  /** The private key that opens the door. */
  readonly identity: string;
  readonly port: number;
  readonly hostKey: string;
  /** What it was told to run: nothing of that is done. `sleep` goes on until the connection ends. */
  readonly commands: string[];
  /** How often a client has connected, and how often one has authenticated. */
  readonly counts: { connections: number; logins: number };
  /** The channel of each command. */
  readonly channels: ssh2.ServerChannel[];
  end(): void;
}

/** With `isHanging`, every command behaves like `sleep`. With `answer`, the test plays the commands. */
export async function sshServer(
  isHanging = false,
  answer?: (command: string, channel: ssh2.ServerChannel) => void,
): Promise<SshServer> {
  const home = mkdtempSync(join(tmpdir(), "flotilla-ssh-"));
  mkdirSync(join(home, ".ssh"));

  const makeKey = (name: string) => {
    const file = join(home, ".ssh", name);
    execFileSync("ssh-keygen", ["-q", "-t", "ed25519", "-N", "", "-f", file], { stdio: "pipe" });
    return { file, line: readFileSync(`${file}.pub`, "utf8").split(" ").slice(0, 2).join(" ") };
  };

  const [host, own] = [makeKey("host"), makeKey("id_ed25519")];
  const commands: string[] = [];
  const channels: ssh2.ServerChannel[] = [];
  const counts = { connections: 0, logins: 0 };

  const server = new ssh2.Server({ hostKeys: [readFileSync(host.file)] }, (client) => {
    counts.connections++;
    client.on("ready", () => counts.logins++);
    client.on("error", () => {});

    client.on("authentication", (attempt) => {
      const isOwn =
        attempt.method === "publickey" &&
        `${attempt.key.algo} ${attempt.key.data.toString("base64")}` === own.line;
      if (isOwn) attempt.accept();
      else attempt.reject(["publickey"]);
    });

    client.on("session", (accept) =>
      accept().on("exec", (accept, _reject, { command }) => {
        commands.push(command);
        const channel = accept();
        channels.push(channel);

        if (answer) {
          return answer(command, channel);
        }

        if (isHanging || command.startsWith("sleep")) return;
        channel.exit(0);
        channel.end();
      }),
    );
  });

  await once(server.listen(0, "127.0.0.1"), "listening");
  const { port } = server.address() as AddressInfo;
  return {
    ...{ home, identity: own.file, port, hostKey: host.line, commands, counts, channels },
    end: () => {
      server.close();
      rmSync(home, { recursive: true });
    },
  };
}
