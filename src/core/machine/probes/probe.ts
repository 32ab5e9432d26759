// Questions to a machine that change nothing there: who it is, what a cluster has left on it, and which processes keep
// a mount busy.

import { FlotillaError } from "../../../util/error.ts";
import { shellScript } from "../../../util/shell-script.ts";
import { runDirectory, unitDirectory } from "../../lease/paths.ts";
import { runScript } from "../script.ts";
import { runCommand } from "../ssh/exec.ts";
import type { HostKey } from "../ssh/host-key.ts";
import { type Connection, type ConnectOptions, connectSsh, pinnedHostKey } from "../ssh/ssh.ts";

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
    if (!seen) {
      throw new FlotillaError("machine-ssh-failed", "the machine did not present a host key", {
        at: connection.at,
      });
    }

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

/** Resolves when a server has presented the target's host key, without a login. Otherwise rejects like `connectSsh`. */
export async function expectHostKey(options: Omit<ConnectOptions, "identity">): Promise<void> {
  const recognized = new FlotillaError("closed", "the machine has answered");
  const identity = { kind: "agent", socket: "/dev/null" } as const;

  try {
    await connectSsh({ ...options, identity }, (key) => pinnedHostKey(options.target)(key) ?? recognized);
  } catch (error) {
    if (error !== recognized) throw error;
  }
}

/** What a cluster has left on a machine, found without registering there. */
export interface ClusterTraces {
  /** The cluster that the machine obeys in this boot; null: none yet. */
  readonly obeys: string | null;
  /** The units that were pushed there, with systemd's ActiveState. */
  readonly units: readonly { readonly name: string; readonly active: string }[];
}

const tracesScript = shellScript("core/machine/probes/cluster-traces.sh", {
  RUN_DIRECTORY: runDirectory,
  UNIT_DIRECTORY: unitDirectory,
}).trimEnd();

/** Changes nothing, so the machine's current leader is not disturbed. */
export async function findClusterTraces(connection: Connection): Promise<ClusterTraces> {
  const { stdout } = await runScript(connection, { shell: "sh", text: tracesScript });
  return parseClusterTraces(stdout);
}

export function parseClusterTraces(output: string): ClusterTraces {
  const lines = output.split("\n").map((line) => line.split(" "));
  return {
    obeys: lines.find(([word]) => word === "obeys")?.[1] ?? null,
    units: lines.flatMap(([word, name = "", active = ""]) => (word === "unit" ? [{ name, active }] : [])),
  };
}

/** The number of scans. A process may use a mount only briefly. */
const LOOKS = 10;
const LIMIT_MS = 5_000;

/** Mounts below a mount keep it busy too. A process may end during the search. */
const mountUsersScript = shellScript("core/machine/probes/mount-users.sh", { LOOKS }).trimEnd();

/** The users of what is mounted at `path`: `bash (pid 354, user root)`. Never rejects; empty: nobody was found. */
export async function findMountUsers(connection: Connection, path: string): Promise<readonly string[]> {
  const pattern = path.replaceAll(/[\\*?[\]]/g, "\\$&");
  try {
    const { stdout } = await runScript(connection, {
      shell: "sh",
      text: mountUsersScript,
      name: "flotilla-mount-users",
      args: [path, pattern],
      limitMs: LIMIT_MS,
    });

    return stdout.split("\n").filter((line) => line !== "");
  } catch {
    return []; // The names are only for the error message.
  }
}
