import { probeMachine } from "../core/machine/probes/probe.ts";
import type { HostKey } from "../core/machine/ssh/host-key.ts";
import {
  type Connection,
  type ConnectOptions,
  connectSsh,
  pinnedHostKey,
  rejectionHint,
} from "../core/machine/ssh/ssh.ts";
import type { Identity, Target } from "../core/machine/ssh/target.ts";
import { FlotillaError } from "../util/error.ts";
import { logInByCertificate } from "./certificate-login.ts";
import { type ListedMachine, operatorAddress } from "./cluster-file.ts";
import { expectedHostKey, trustHostKey } from "./host-keys.ts";
import { forEachMachine, type Run } from "./run.ts";

/** The operator's connection to a machine of cluster.toml. */
export interface Login {
  readonly machine: ListedMachine;
  readonly hostKey: string;
  readonly connection: Connection;
}

/**
 * Does `work` with a login to each machine whose host key is trusted; the other machines are reported. One connection serves the
 * whole run, because firewalls limit the rate of new ones.
 */
export async function withLogins<Result>(
  run: Run,
  work: (logins: readonly Login[]) => Promise<Result>,
): Promise<Result> {
  const opened: Connection[] = [];
  try {
    run.progress(`checking ${run.file.machines.length} machines`);
    const listed = run.file.machines.map((machine) => ({ machine }));
    const logins = await forEachMachine(run, listed, async ({ machine }) => {
      const expected = await expectedHostKey(run, machine);
      const login = await logIn(run, { ...machine, address: operatorAddress(machine), hostKey: expected });
      opened.push(login.connection);
      return { ...login, machine, isExpected: expected !== undefined };
    });
    const trusted: Login[] = [];
    for (const login of logins) if (await trustHostKey(run, login)) trusted.push(login);
    return await work(trusted);
  } finally {
    // An open connection would keep the process from exiting.
    for (const { life } of opened) life.end(new FlotillaError("closed", "bootstrap finished"));
  }
}

/** Long, because a machine may be busy or far away. */
const silenceMs = 20_000;

/** Tries the operator's certificates, and then the keys one after another. Without a host key in `target`, any key is accepted. */
async function logIn(run: Run, target: Target): Promise<Omit<Login, "machine">> {
  const { identities, certificates, jump, clock, signal } = run;
  const optionsFor = async (identity: Identity): Promise<ConnectOptions> => {
    const stream = await jump?.dial({ kind: "http", host: target.address, port: target.port });
    return { target, identity, stream, clock, signal, silenceMs };
  };
  let refusal: unknown;
  if (certificates) {
    const hostKey = target.hostKey ?? (await probeMachine(await optionsFor(identities[0]))).hostKey;
    const how = { certificates, proxyCommand: jump?.proxyCommand, clock, signal, silenceMs };
    try {
      return { hostKey, connection: await logInByCertificate({ ...how, target: { ...target, hostKey } }) };
    } catch (error) {
      refusal = error;
    }
  }
  for (const identity of identities) {
    let hostKey = target.hostKey;
    const accept = (key: HostKey): FlotillaError | undefined => {
      hostKey ??= key.line;
      return pinnedHostKey({ ...target, hostKey })(key);
    };
    try {
      const connection = await connectSsh(await optionsFor(identity), accept);
      if (hostKey === undefined) throw new FlotillaError("internal", "the machine presented no host key");
      return { hostKey, connection };
    } catch (error) {
      if (!(error instanceof FlotillaError)) throw error;
      if (error.code !== "machine-auth-failed" && error.code !== "identity-invalid")
        throw withHint(run, error, target);
      if (!certificates) refusal = error;
    }
  }
  throw new FlotillaError("machine-auth-failed", "the machine rejected all of your SSH keys", {
    hint: `add your public key to the authorized_keys file of ${target.user} on the machine, or set identity under [ssh]; ${rejectionHint}`,
    cause: refusal,
  });
}

function withHint({ file }: Run, error: FlotillaError, { address, port }: Target): FlotillaError {
  const { code, message, at } = error;
  const unreachable = file.jump
    ? `check that ${file.jump} reaches port ${port} of ${address}, and that its sshd allows TCP forwarding`
    : "check address and port in cluster.toml; if this host reaches the machine only at another address or through a jump host, set public_address, or jump under [ssh]; after many connections, a rate limit or fail2ban may block this host for a while";
  const hints: Readonly<Record<string, string>> = {
    "host-key-changed": `if the machine was reinstalled, set host_key in cluster.toml to the key that \`ssh-keyscan -p ${port} ${address}\` prints; otherwise another host may be impersonating it`,
    "machine-unreachable": unreachable,
    "machine-silent": unreachable,
  };
  const hint = hints[code];
  return hint === undefined ? error : new FlotillaError(code, message, { at, hint });
}
