import { FlotillaError } from "../../../util/error.ts";
import { runCommand } from "../ssh/exec.ts";
import type { HostKey } from "../ssh/host-key.ts";
import { type ConnectOptions, connectSsh } from "../ssh/ssh.ts";

export interface Probe {
  /** "ssh-ed25519 AAAA...", to be pinned once a person has compared the fingerprint. */
  readonly hostKey: string;
  /** "SHA256:...", as `ssh-keygen -lf` prints it on the machine. */
  readonly fingerprint: string;
  /** Undefined if the machine did not let us in; `problem` has the reason. */
  readonly machineId: string | undefined;
  readonly problem: FlotillaError | undefined;
}

/** Connects once to a machine with an unknown host key, and reports who it is. Changes nothing. Rejects if nobody answers. */
export async function probeMachine(options: ConnectOptions): Promise<Probe> {
  let seen: HostKey | undefined;
  try {
    const connection = await connectSsh(options, (key) => {
      seen = key;
      return undefined;
    });
    const { exitCode, stdout } = await runCommand(connection, ["cat", "/etc/machine-id"]).finally(() =>
      connection.life.end(new FlotillaError("closed", "the probe finished")),
    );
    const machineId = /^[0-9a-f]{32}$/.exec(stdout.trim())?.[0];
    if (!seen)
      throw new FlotillaError("machine-ssh-failed", "the machine did not present a host key", {
        at: connection.at,
      });
    const problem = machineId
      ? undefined
      : new FlotillaError("machine-id-missing", `cannot read /etc/machine-id (exit status ${exitCode})`, {
          at: connection.at,
        });
    return { hostKey: seen.line, fingerprint: seen.fingerprint, machineId, problem };
  } catch (error) {
    if (!seen || !(error instanceof FlotillaError)) throw error;
    return { hostKey: seen.line, fingerprint: seen.fingerprint, machineId: undefined, problem: error };
  }
}
