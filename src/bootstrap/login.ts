import { execFile, spawn, spawnSync } from "node:child_process";
import { existsSync, rmSync, writeFileSync } from "node:fs";
import { homedir } from "node:os";
import { join } from "node:path";
import { Duplex } from "node:stream";
import { promisify } from "node:util";
import ssh2, { Client } from "ssh2";
import { probeMachine } from "../core/machine/probes/probe.ts";
import { tailOf } from "../core/machine/ssh/channel.ts";
import { type HostKey, parseHostKey } from "../core/machine/ssh/host-key.ts";
import { createLifetime, scaleTimeout } from "../core/machine/ssh/lifetime.ts";
import {
  type Connection,
  type ConnectOptions,
  connectSsh,
  describeTarget,
  hostKeyPreference,
  type Identity,
  pinnedHostKey,
  rejectionHint,
  silenceLimitMs,
  type Target,
} from "../core/machine/ssh/ssh.ts";
import { formatAddress } from "../core/raft/address.ts";
import type { Clock } from "../util/clock.ts";
import { FlotillaError, hasCode } from "../util/error.ts";
import { makeSocketDirectory } from "../util/socket-directory.ts";
import { defaultKeyFiles, defaultKeyPaths } from "../util/ssh-keys.ts";
import { readPem } from "../util/text-file.ts";
import { clientOf, readIssued } from "./authority.ts";
import { type ListedMachine, operatorAddress } from "./cluster-file.ts";
import { forEachMachine, type Run } from "./run.ts";

// The operator's SSH logins to the machines: identities, certificates and host keys.

/** The key files of the command line and of the cluster file. */
type NamedKeys = Readonly<Record<"given" | "listed", string | undefined>>;
const namedPaths = ({ given, listed }: NamedKeys): string[] =>
  [given, listed].flatMap((file) => file?.replace(/^~(?=\/)/, homedir()) ?? []);

/** Where the operator has SSH certificates. */
export interface Certificates {
  /** Keys with a KEY-cert.pub beside them. */
  readonly keyFiles: readonly string[];
  readonly isInAgent: boolean;
}

/** Looks for certificates in the places where `operatorIdentities` looks for keys; undefined if there are none. */
export function operatorCertificates(keys: NamedKeys, env: NodeJS.ProcessEnv): Certificates | undefined {
  const isOpen = keys.listed === undefined;
  const keyFiles = [...namedPaths(keys), ...(isOpen ? defaultKeyPaths() : [])].filter((path) =>
    existsSync(`${path}-cert.pub`),
  );
  const agent =
    isOpen && env["SSH_AUTH_SOCK"]
      ? spawnSync("ssh-add", ["-L"], { env, encoding: "utf8", timeout: 5_000 })
      : undefined;
  const isInAgent = /^\S+-cert\b/m.test(agent?.stdout ?? "");
  return isInAgent || keyFiles.length > 0 ? { keyFiles, isInAgent } : undefined;
}

/**
 * The operator's SSH keys, in the order in which they are tried: the key of --ssh-identity-file, then the key of the cluster file
 * or, without one, the usual keys. Throws "identity-missing".
 */
export function operatorIdentities(
  { given, listed }: NamedKeys,
  env: NodeJS.ProcessEnv,
): [Identity, ...Identity[]] {
  const socket = env["SSH_AUTH_SOCK"];
  const agent: Identity[] = socket ? [{ kind: "agent", socket }] : [];
  const encrypted: string[] = [];
  const read = (path: string): Identity[] => {
    const identity = readIdentityFile(path);
    if (!hasPassphrase(identity.privateKey)) return [identity];
    encrypted.push(path);
    return agent;
  };
  const named = namedPaths({ given, listed }).flatMap(read);
  const [first, ...others] = new Set(
    listed === undefined ? [...named, ...agent, ...defaultKeyPaths().flatMap(read)] : named,
  );
  if (first) return [first, ...others];
  const [at] = encrypted;
  if (at !== undefined)
    throw new FlotillaError(
      "identity-missing",
      "the SSH key is protected by a passphrase, but no SSH agent is running",
      {
        at,
        hint: `eval "$(ssh-agent)"; ssh-add ${at}`,
      },
    );
  throw new FlotillaError("identity-missing", "no SSH key found", {
    hint: `add your key to ssh-agent, or name the private key with --ssh-identity-file or with identity under [ssh]; only ${defaultKeyFiles.map((name) => `~/${name}`).join(", ")} are tried by default`,
  });
}

/** Whether a key has a passphrase. Only the agent can use such a key, because it got the passphrase when the key was added. */
function hasPassphrase(privateKey: string): boolean {
  const key = ssh2.utils.parseKey(privateKey);
  return key instanceof Error && key.message.includes("no passphrase given");
}

function readIdentityFile(path: string): Extract<Identity, { kind: "key" }> {
  try {
    return { kind: "key", privateKey: readPem(path) };
  } catch (cause) {
    if (cause instanceof FlotillaError) throw cause;
    throw new FlotillaError("identity-missing", "cannot read the SSH key", { at: path, cause });
  }
}

/** Whether the identity of a login is the key in this file, or may be its certificate. */
export const isFromKeyFile = (identity: Login["identity"], path: string): boolean =>
  identity
    ? identity.kind === "key" && identity.privateKey === readPem(path)
    : existsSync(`${path}-cert.pub`);

// ssh2 cannot log in with a certificate, so this login runs the system's ssh. It supports only commands, which is all that
// bootstrap needs.

export interface CertificateLogin {
  readonly target: Target;
  readonly certificates: Certificates;
  readonly proxyCommand: string | undefined;
  readonly clock: Clock;
  readonly signal: AbortSignal;
  /** The timeout of the login, and of a silent connection. */
  readonly silenceMs: number;
}

/** Logs in to a machine that shows the pinned host key. Rejects with "machine-ssh-failed". */
async function logInByCertificate(login: CertificateLogin): Promise<Connection> {
  const { target, clock, signal, silenceMs } = login;
  const at = describeTarget(target);
  const directory = makeSocketDirectory();
  const knownHosts = join(directory, "known_hosts");
  writeFileSync(knownHosts, `pinned ${target.hostKey}\n`);
  const shared = ["-F", "/dev/null", "-T", "-S", join(directory, "s")];
  // Detached, because steps that have begun must finish after Ctrl-C.
  const ssh = (options: readonly string[], command: string) =>
    spawn("ssh", [...shared, ...options, "--", target.address, command], { detached: true });
  // cat ends with its input, so the login cannot outlive this process.
  const master = ssh(masterOptions(login, knownHosts), "echo; exec cat");
  const stderr = tailOf(master.stderr);
  const life = createLifetime();
  life.onEnd(() => {
    master.kill();
    rmSync(directory, { recursive: true, force: true });
  });
  const fail = (reason: string): void =>
    life.end(
      new FlotillaError("machine-ssh-failed", `login with your SSH certificate failed: ${reason}`, { at }),
    );
  master.on("error", ({ message }) => fail(message)).on("close", () => fail(stderr() || "disconnected"));
  const abort = (): void => fail("interrupted");
  signal.addEventListener("abort", abort);
  const cancel = clock.after(silenceMs, () => fail(`timed out after ${silenceMs} ms`));
  try {
    await life.during(new Promise((resolve) => master.stdout.once("data", resolve)));
  } finally {
    cancel();
    signal.removeEventListener("abort", abort);
  }
  const exec = (command: string, opened: (error: undefined, channel: Duplex) => void): void => {
    // If the master is gone, ssh must not make a connection of its own without the pinned key.
    const child = ssh(["-o", "ProxyCommand=false"], command);
    child.on("error", ({ message }) => fail(message));
    const channel = new Duplex({
      autoDestroy: false,
      emitClose: false,
      read: () => {},
      write: (chunk, _encoding, done) => child.stdin.write(chunk, done),
      final: (done) => child.stdin.end(done),
      destroy: (error, done) => {
        child.kill();
        done(error);
      },
    });
    child.stdin.on("error", (error) => channel.emit("error", error));
    child.stdout.on("data", (chunk) => channel.push(chunk));
    child.on("close", (exitCode) => channel.emit("close", exitCode));
    opened(undefined, Object.assign(channel, { stderr: child.stderr }));
  };
  const client = Object.assign(new Client(), { exec });
  const limitSilence = (): never => {
    throw new FlotillaError("internal", "the timeout of a certificate login cannot be changed", { at });
  };
  return { client, user: target.user, at, clock, life, limitSilence };
}

function masterOptions(
  { target, certificates, proxyCommand, silenceMs }: CertificateLogin,
  knownHosts: string,
): string[] {
  const settings = {
    BatchMode: "yes",
    PreferredAuthentications: "publickey",
    IdentitiesOnly: certificates.isInAgent ? "no" : "yes",
    StrictHostKeyChecking: "yes",
    CheckHostIP: "no",
    HostKeyAlias: "pinned",
    HostKeyAlgorithms: hostKeyPreference(target.hostKey).join(","),
    UserKnownHostsFile: `"${knownHosts}"`,
    GlobalKnownHostsFile: "/dev/null",
    ServerAliveInterval: Math.ceil(silenceMs / 4_000),
    LogLevel: "ERROR",
    ProxyCommand: proxyCommand ?? "none",
    ...(certificates.keyFiles.length === 0 ? { IdentityFile: "none" } : {}),
  };
  return [
    ...["-M", "-l", target.user, "-p", String(target.port)],
    ...certificates.keyFiles.flatMap((file) => ["-i", file]),
    ...Object.entries(settings).flatMap(([name, value]) => ["-o", `${name}=${value}`]),
  ];
}

/** The key that the machine must show: from cluster.toml, from an earlier run, or from known_hosts. */
const expectedHostKey = async (run: Run, machine: ListedMachine): Promise<string | undefined> =>
  machine.hostKey ??
  run.state.hostKey(placeOf(machine)) ??
  (run.knownHostsFile === undefined ? undefined : await knownHostKey(machine, run.knownHostsFile)) ??
  (await knownHostKey(machine, join(homedir(), ".ssh/known_hosts")));

/** Pins the key that a machine has shown. Asks first if the key was not expected, and reports a refusal. */
async function trustHostKey(
  run: Run,
  {
    machine,
    hostKey,
    isExpected,
  }: { readonly machine: ListedMachine; readonly hostKey: string; readonly isExpected: boolean },
): Promise<boolean> {
  const { report, state } = run;
  const { fingerprint } = parseHostKey(hostKey);
  const shown = `${hostKey.split(" ")[0]} ${fingerprint}`;
  const at = formatAddress({ host: operatorAddress(machine), port: machine.port });
  const question = `${machine.name} (${at}) presents host key ${shown}. Trust this key`;
  // A dry run does not ask, because it changes nothing, and the real run would ask again.
  if (!isExpected && !run.isDry && !(await run.confirm(question))) {
    report.fail(machine.name, {
      message: `host key ${fingerprint} was not confirmed`,
      hint: "compare it with the output of `ssh-keygen -lf /etc/ssh/ssh_host_ed25519_key.pub` on the machine, then use --yes or add it to ~/.ssh/known_hosts",
    });
    return false;
  }
  if (!isExpected) report.changed(machine.name, `trust host key ${shown}`);
  state.pinHostKey(placeOf(machine), hostKey);
  return true;
}

const placeOf = ({ address, port }: ListedMachine): string => `${address}:${port}`;

/** The strongest key for the machine in the operator's known_hosts. ssh-keygen can also read hashed lines. */
async function knownHostKey(machine: ListedMachine, file: string): Promise<string | undefined> {
  const [address, port] = [operatorAddress(machine), machine.port];
  const host = port === 22 ? address : `[${address}]:${port}`;
  // ssh-keygen fails if there is no key. It may also be missing.
  const found = await promisify(execFile)("ssh-keygen", ["-F", host, "-f", file]).catch(() => undefined);
  const lines = (found?.stdout ?? "").split("\n").filter((line) => /^[^#@\s]\S* \S+ \S+/.test(line));
  const keys = lines.map((line) => line.split(" ").slice(1, 3).join(" "));
  const order: readonly string[] = [...hostKeyPreference(undefined), "ssh-rsa"];
  const rank = (key: string) => order.indexOf(key.split(" ")[0] ?? "");
  return keys.filter((key) => rank(key) >= 0).sort((a, b) => rank(a) - rank(b))[0];
}

/** The operator's connection to a machine of cluster.toml. */
export interface Login {
  readonly machine: ListedMachine;
  readonly hostKey: string;
  readonly connection: Connection;
  /** What the machine accepted; absent for a certificate. */
  readonly identity?: Identity;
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
    run.progress("checking the machines");
    const listed = run.file.machines.map((machine) => ({ machine }));
    const logins = await forEachMachine(run, listed, async ({ machine }) => {
      const expected = await expectedHostKey(run, machine);
      const login = await logInExpecting(run, machine, expected);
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

/** A changed host key is accepted if the cluster has pinned it, as after `machine add`, and cluster.toml names no other. */
async function logInExpecting(
  run: Run,
  machine: ListedMachine,
  hostKey: string | undefined,
): Promise<Omit<Login, "machine">> {
  const target = { ...machine, address: operatorAddress(machine) };
  try {
    return await logIn(run, { ...target, hostKey });
  } catch (error) {
    const isChanged = hasCode(error, "host-key-changed");
    const pinned = isChanged && machine.hostKey === undefined && (await clusterHostKey(run, machine));
    if (!pinned || pinned === hostKey) throw error;
    const login = await logIn(run, { ...target, hostKey: pinned });
    run.report.changed(
      machine.name,
      `trust host key ${parseHostKey(pinned).fingerprint}, which the cluster has accepted`,
    );
    return login;
  }
}

/** Undefined if the cluster cannot be asked. The changed key is then the error to report. */
async function clusterHostKey(run: Run, { address, port }: ListedMachine): Promise<string | undefined> {
  const [ca, operator] = [run.state.read("ca.crt"), readIssued(run.state, "operator")];
  const [member, ...others] = run.file.machines.filter(({ isMember }) => isMember);
  if (ca === undefined || !operator || !member) return undefined;
  const client = clientOf(run, { operator: { ca, ...operator } }, member, others);
  const answer = await client.machines().catch(() => undefined);
  return answer?.machines.find((one) => one.address === address && one.port === port)?.hostKey;
}

/** Tries the operator's certificates, and then the keys one after another. Without a host key in `target`, any key is accepted. */
async function logIn(run: Run, target: Target): Promise<Omit<Login, "machine">> {
  const { identities, certificates, jump, clock, signal, patienceMs } = run;
  const optionsFor = async (identity: Identity): Promise<ConnectOptions> => {
    const stream = await jump?.dial({ kind: "http", host: target.address, port: target.port });
    return { target, identity, stream, clock, signal, patienceMs };
  };
  let refusal: unknown;
  if (certificates) {
    const hostKey = target.hostKey ?? (await probeMachine(await optionsFor(identities[0]))).hostKey;
    const how = {
      certificates,
      proxyCommand: jump?.proxyCommand,
      clock,
      signal,
      silenceMs: scaleTimeout(silenceLimitMs, run),
    };
    try {
      const connection = await logInByCertificate({ ...how, target: { ...target, hostKey } });
      return { hostKey, connection: { ...connection, patienceMs } };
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
      return { hostKey, connection, identity };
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
    "machine-silent": `${unreachable}; if the machine is slow, raise --ssh-timeout`,
  };
  const hint = hints[code];
  return hint === undefined ? error : new FlotillaError(code, message, { at, hint });
}
