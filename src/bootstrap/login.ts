// Bootstrap reaches the machines with the operator's own SSH access. This file opens those logins: it finds the keys,
// tries the system's ssh and then the ssh2 library, and checks each host key against the known ones or asks the
// operator. Start at `withLogins`.

import { execFile, spawnSync } from "node:child_process";
import { existsSync } from "node:fs";
import { homedir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import ssh2 from "ssh2";
import { runCommand } from "../core/machine/ssh/exec.ts";
import { type HostKey, parseHostKey, readHostKey } from "../core/machine/ssh/host-key.ts";
import {
  type Connection,
  connectSsh,
  hostKeyPreference,
  type Identity,
  pinnedHostKey,
  rejectionHint,
  type Target,
} from "../core/machine/ssh/ssh.ts";
import { formatAddress } from "../core/raft/address.ts";
import { FlotillaError, hasCode } from "../util/error.ts";
import { defaultKeyFiles, defaultKeyPaths } from "../util/ssh-keys.ts";
import { readPem } from "../util/text-file.ts";
import { clientOf, readIssued } from "./authority.ts";
import { type ListedMachine, operatorAddress } from "./cluster-file.ts";
import { forEachMachine, type Run } from "./run.ts";

/** The key files of the command line and of the cluster file. */
export type NamedKeys = Readonly<Record<"given" | "listed", string | undefined>>;

const namedPaths = ({ given, listed }: NamedKeys): string[] =>
  [given, listed].flatMap((file) => file?.replace(/^~(?=\/)/, homedir()) ?? []);

/** Whether there is a certificate in the places where `operatorIdentities` looks for keys. */
function hasCertificate(keys: NamedKeys): boolean {
  if ([...namedPaths(keys), ...defaultKeyPaths()].some((path) => existsSync(`${path}-cert.pub`))) return true;
  return /^\S+-cert\b/m.test(spawnSync("ssh-add", ["-L"], { encoding: "utf8", timeout: 5_000 }).stdout ?? "");
}

/**
 * The operator's SSH keys, in the order in which ssh2 tries them: the key of --ssh-identity-file, then the key of the cluster file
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
  if (at !== undefined) {
    throw new FlotillaError(
      "identity-missing",
      "the SSH key is protected by a passphrase, but no SSH agent is running",
      {
        at,
        hint: `eval "$(ssh-agent)"; ssh-add ${at}`,
      },
    );
  }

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

/** Whether a login used the key in this file. */
export const isFromKeyFile = (
  { identity, keyFile }: Pick<Login, "identity" | "keyFile">,
  path: string,
): boolean => (identity?.kind === "key" ? identity.privateKey === readPem(path) : keyFile === path);

/** The key that the machine must show: from cluster.toml, from an earlier run, or from known_hosts. */
const expectedHostKey = async (run: Run, machine: ListedMachine): Promise<string | undefined> =>
  machine.hostKey ??
  run.state.hostKey(placeOf(machine)) ??
  (run.knownHostsFile === undefined ? undefined : (await knownHostKeys(machine, run.knownHostsFile))[0]) ??
  (await knownHostKeys(machine, join(homedir(), ".ssh/known_hosts")))[0];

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

/** The machine's keys in a known_hosts file, strongest first. ssh-keygen can also read hashed lines. */
async function knownHostKeys(machine: ListedMachine, file: string, alias?: string): Promise<string[]> {
  const [address, port] = [operatorAddress(machine), machine.port];
  const host = alias ?? (port === 22 ? address : `[${address}]:${port}`);

  // ssh-keygen fails if there is no key. It may also be missing.
  const found = await promisify(execFile)("ssh-keygen", ["-F", host, "-f", file]).catch(() => undefined);
  const lines = (found?.stdout ?? "").split("\n").filter((line) => /^[^#@\s]\S* \S+ \S+/.test(line));
  const keys = lines.map((line) => line.split(" ").slice(1, 3).join(" "));
  const order: readonly string[] = [...hostKeyPreference(undefined), "ssh-rsa"];
  const rank = (key: string) => order.indexOf(key.split(" ")[0] ?? "");

  return keys.filter((key) => rank(key) >= 0).sort((a, b) => rank(a) - rank(b));
}

/** The operator's connection to a machine of cluster.toml. */
export interface Login {
  readonly machine: ListedMachine;
  readonly hostKey: string;
  readonly connection: Connection;
  /** What the machine accepted from ssh2. */
  readonly identity?: Identity | undefined;
  /** What it accepted from the system's ssh. */
  readonly keyFile?: string | undefined;
}

/**
 * Does `work` with a login to each machine whose host key is trusted; the other machines are reported. One connection serves the
 * whole run, because firewalls limit the rate of new ones.
 */
export async function withLogins<Result>(
  run: Run,
  work: (logins: readonly Login[]) => Promise<Result>,
): Promise<Result> {
  // ssh would skip a key that it cannot open.
  for (const path of namedPaths(run.keys)) readIdentityFile(path);
  const opened: Connection[] = [];
  try {
    run.progress("checking the machines");
    const listed = run.file.machines.map((machine) => ({ machine }));
    const logins = await forEachMachine(run, listed, async ({ machine }) => {
      const expected = await expectedHostKey(run, machine);
      const login =
        expected === undefined
          ? await logInUnpinned(run, machine)
          : { ...(await logInExpecting(run, machine, expected)), isExpected: true };

      opened.push(login.connection);
      return { ...login, machine };
    });

    const trusted: Login[] = [];
    for (const login of logins) if (await trustHostKey(run, login)) trusted.push(login);
    return await work(trusted);
  } finally {
    // An open connection would keep the process from exiting.
    for (const { life } of opened) life.end(new FlotillaError("closed", "bootstrap finished"));
  }
}

/** UserKnownHostsFile, HostKeyAlias and the revoked keys of ssh's configuration. */
export interface KnownHosts {
  readonly files: readonly string[];
  readonly alias?: string | undefined;
  refuseRevoked(key: HostKey): FlotillaError | undefined;
}

/** Expects a key that ssh's configuration leads to. Another key is refused, as ssh refuses it. */
async function logInUnpinned(
  run: Run,
  machine: ListedMachine,
): Promise<Omit<Login, "machine"> & { readonly isExpected: boolean }> {
  const target = { ...machine, address: operatorAddress(machine) };
  const { files, alias } = run.configuredKnownHosts(target);
  const keysByFile = await Promise.all(files.map((file) => knownHostKeys(machine, file, alias)));
  const keys = keysByFile.flat();

  const login = await logIn(run, { ...target, hostKey: keys[0] }).catch((error: unknown) => {
    if (!hasCode(error, "host-key-changed")) throw error;
    return logIn(run, target);
  });

  const isExpected = keys.includes(login.hostKey);
  const file = files.find((_file, index) => keysByFile[index]?.length);
  if (!isExpected && file !== undefined) {
    const { fingerprint } = parseHostKey(login.hostKey);
    const error = new FlotillaError(
      "host-key-changed",
      `host key ${fingerprint} differs from the key of ${alias ?? target.address} in ${file}`,
      {
        hint: "if the machine was reinstalled, correct that file; otherwise another host may be impersonating it",
      },
    );

    login.connection.life.end(error);
    throw error;
  }

  return { ...login, isExpected };
}

/** A changed host key is accepted if the cluster has pinned it, as after `machine add`, and cluster.toml names no other. */
async function logInExpecting(
  run: Run,
  machine: ListedMachine,
  hostKey: string,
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

/** The boot ID of the machine that answers there. Undefined if the operator cannot log in. */
export async function readBootIdAt(run: Run, target: SystemLogin["target"]): Promise<string | undefined> {
  const login = await logIn(run, target).catch(() => run.signal.throwIfAborted());
  if (!login) return undefined;

  try {
    return (await runCommand(login.connection, ["cat", "/proc/sys/kernel/random/boot_id"])).stdout.trim();
  } finally {
    login.connection.life.end(new FlotillaError("closed", "the boot ID was read"));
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

/** One attempt with the system's ssh. */
export interface SystemLogin {
  readonly target: Target & Pick<ListedMachine, "sshHost">;
  /** If there are any, the agent's other keys are not offered: sshd allows only a few attempts. */
  readonly keyFiles: readonly string[];
  /** Whether ssh reads its configuration. */
  readonly isConfigured: boolean;
  /** Receives the fingerprints of the keys that the machine rejects. */
  readonly rejectedKeys: Set<string>;
}

function* systemLogins(
  keys: NamedKeys,
  target: SystemLogin["target"],
): Generator<Omit<SystemLogin, "rejectedKeys">> {
  const named = namedPaths(keys);
  const choices = [...(named.length > 0 ? [named] : []), ...(keys.listed === undefined ? [[]] : [])];
  for (const keyFiles of choices) yield { target, keyFiles, isConfigured: true };

  // ssh2, which otherwise stands in for an unsuitable configuration, cannot use a certificate.
  if (hasCertificate(keys)) for (const keyFiles of choices) yield { target, keyFiles, isConfigured: false };
}

/**
 * Tries the system's ssh, and then ssh2. That serves a workstation without ssh, and logins that only ssh
 * refuses, such as with a key file that others can read. A refusal of the host key is final. Without a host key in `target`,
 * any key is accepted that is not revoked.
 */
async function logIn(run: Run, target: SystemLogin["target"]): Promise<Omit<Login, "machine">> {
  const rejectedKeys = new Set<string>();
  let refusal: FlotillaError | undefined;
  for (const attempt of systemLogins(run.keys, target)) {
    try {
      return await run.logInWithSsh(run, { ...attempt, rejectedKeys });
    } catch (error) {
      if (!(error instanceof FlotillaError)) throw error;
      if (error.code === "ssh-missing") break;
      if (!["machine-auth-failed", "identity-missing", "machine-ssh-failed"].includes(error.code)) {
        throw withHint(run, error, target);
      }

      refusal ??= error;
    }
  }

  try {
    return await logInWithSsh2(run, target, rejectedKeys);
  } catch (error) {
    if (!(error instanceof FlotillaError)) throw error;

    // ssh2 may lack the keys that ssh has, or a way to a machine that ssh has reached.
    const hasNoKey = error.code === "identity-missing";
    if (hasNoKey && refusal?.code === "machine-ssh-failed") throw refusal;
    if (error.code === "host-key-refused") throw error;

    const isRejected =
      refusal?.code === "machine-auth-failed" || (refusal?.code === "identity-missing" && !hasNoKey);
    throw withHint(run, isRejected ? rejection(target, refusal) : error, target, refusal);
  }
}

function isAmong(fingerprints: ReadonlySet<string>, identity: Identity): boolean {
  if (identity.kind !== "key") {
    return false;
  }

  const key = ssh2.utils.parseKey(identity.privateKey);
  return !(key instanceof Error) && fingerprints.has(readHostKey(key.getPublicSSH()).fingerprint);
}

/** Omits the keys that the machine has rejected already, because sshd locks an address out after a few failed connections. */
async function logInWithSsh2(
  run: Run,
  target: SystemLogin["target"],
  rejectedKeys: ReadonlySet<string>,
): Promise<Omit<Login, "machine">> {
  const { keys, jump, clock, signal, patienceMs } = run;
  let refusal: unknown;
  const { refuseRevoked } = run.configuredKnownHosts(target);
  const identities = operatorIdentities(keys, process.env).filter((one) => !isAmong(rejectedKeys, one));

  for (const identity of identities) {
    let hostKey = target.hostKey;

    const accept = (key: HostKey): FlotillaError | undefined => {
      hostKey ??= key.line;
      return refuseRevoked(key) ?? pinnedHostKey({ ...target, hostKey })(key);
    };

    try {
      const stream = await jump?.dial({ kind: "http", host: target.address, port: target.port });
      const connection = await connectSsh({ target, identity, stream, clock, signal, patienceMs }, accept);
      if (hostKey === undefined) throw new FlotillaError("internal", "the machine presented no host key");

      return { hostKey, connection, identity };
    } catch (error) {
      if (hasCode(error, "identity-invalid")) refusal = error;
      else if (hasCode(error, "machine-auth-failed")) refusal ??= error;
      else throw error;
    }
  }

  throw rejection(target, refusal);
}

const rejection = ({ user }: Target, cause: unknown): FlotillaError =>
  new FlotillaError("machine-auth-failed", "the machine rejected all of your SSH keys", {
    hint: `add your public key to the authorized_keys file of ${user} on the machine, or set identity under [ssh]; ${rejectionHint}`,
    cause,
  });

/** Whether the machine with this host key answers without a proxy. It is not logged in to. */
export async function answersDirectly({ clock, signal }: Run, target: Target): Promise<boolean> {
  const answered = new FlotillaError("closed", "the machine has answered");
  const identity: Identity = { kind: "agent", socket: "/dev/null" };
  const accept = (key: HostKey): FlotillaError => pinnedHostKey(target)(key) ?? answered;
  return (await connectSsh({ target, identity, clock, signal }, accept).catch((error) => error)) === answered;
}

function withHint(
  { file }: Run,
  error: FlotillaError,
  { address, port }: Target,
  cause: unknown = error.cause,
): FlotillaError {
  const { code, message, at } = error;
  const unreachable = file.jump
    ? `check that ${file.jump} reaches port ${port} of ${address}, and that its sshd allows TCP forwarding`
    : `check ${file.mesh ? "public_address, which may have changed," : "address"} and port in cluster.toml; if this host reaches the machine only at another address or through a jump host, set public_address, or jump under [ssh]; after many connections, a rate limit or fail2ban may block this host for a while`;

  const hints: Readonly<Record<string, string>> = {
    "host-key-changed": `if the machine was reinstalled, set host_key in cluster.toml to the key that \`ssh-keyscan -p ${port} ${address}\` prints; otherwise another host has its address, or is impersonating it`,
    "machine-unreachable": unreachable,
    "machine-silent": `${unreachable}; if the machine is slow, raise --ssh-timeout`,
  };

  return new FlotillaError(code, message, { at, hint: hints[code] ?? error.hint, cause });
}
