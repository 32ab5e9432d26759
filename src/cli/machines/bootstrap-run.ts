// bootstrap/ knows nothing of terminals or command lines. This file prepares a run for it: it reads the cluster file,
// locks the state directory, and finds the operator's keys and jump host. Afterwards it prints the summary, and saves
// how this host reaches the cluster.

import { join } from "node:path";
import { readBackup } from "../../api/client/backup-file.ts";
import { formatEndpoint } from "../../api/client/endpoint.ts";
import type { MachineView } from "../../api/contract/machine.ts";
import { bootstrap } from "../../bootstrap/bootstrap.ts";
import {
  type ClusterFile,
  operatorAddress,
  readClusterFile,
  resolvePath,
} from "../../bootstrap/cluster-file.ts";
import { findRelease } from "../../bootstrap/release.ts";
import { isRescue } from "../../bootstrap/rescue.ts";
import type { Rotation, Run } from "../../bootstrap/run.ts";
import { createReport, type Report } from "../../bootstrap/run.ts";
import {
  defaultStateDirectory,
  keysIn,
  openStateDirectory,
  type StateDirectory,
  withPassphrase,
} from "../../bootstrap/state-dir.ts";
import { commandLine } from "../../core/machine/ssh/shell.ts";
import { systemClock } from "../../util/clock.ts";
import { describeError, FlotillaError } from "../../util/error.ts";
import { isSealed } from "../../util/private-key.ts";
import type { GlobalOptions } from "../arguments/global-options.ts";
import { type Context, defaultCluster, noteContext, readContexts } from "../connection/contexts.ts";
import { configuredKnownHosts, logInWithSsh } from "../connection/operator-ssh.ts";
import { findPassphrase } from "../connection/passphrase.ts";
import { openJump } from "../connection/tunnel.ts";
import { lookForMachine } from "../connection/workstation.ts";
import { formatTable } from "../output/table.ts";
import { confirm, readAnswer, showProgress, tell } from "../output/terminal.ts";
import { createInterruption } from "../session.ts";
import { formatId } from "./names.ts";

export interface BootstrapOptions {
  readonly dryRun?: boolean;
  readonly yes?: boolean;
  readonly stateDir?: string;
  readonly restore?: string;
  readonly recover?: boolean;
  readonly rescue?: boolean;
  readonly rotate?: readonly Rotation[];
  /** Its passphrase encrypts the private keys of the state directory, and its SSH key is tried first. */
  readonly global: GlobalOptions;
  /** Suppresses the human-readable output. */
  readonly isQuiet: boolean;
}

/** What a run prints as JSON. */
interface BootstrapResult {
  readonly hasFailed: boolean;
  readonly lines: readonly string[];
  readonly json: unknown;
}

/** Bootstraps what the file describes, with progress and summary on stderr. */
export const runBootstrap = (path: string, options: BootstrapOptions): Promise<BootstrapResult> =>
  withRun(path, options, async (run) => {
    const { file, state, report, isDry } = run;
    const say = options.isQuiet ? () => {} : tell;
    const isSuccessor = isRescue(run);
    const machines = await bootstrap(run, findRelease());

    summarize(report, isDry, say);
    if (machines && !isDry) say(remember(run, machines, identityFileOf(file, options.global), isSuccessor));

    return {
      hasFailed: report.failures.length > 0,
      lines: formatTable(machines && !isDry ? table(machines) : []),
      json: jsonOf(file, state.cluster, report, isDry, machines),
    };
  });

const identityFileOf = (file: ClusterFile, { sshIdentityFile: given }: GlobalOptions): string | undefined =>
  file.identityFile ?? (given && resolvePath(".", given));

/** Reads the cluster file, and holds the lock of its state directory during `work`. */
export async function withRun<Result>(
  path: string,
  options: BootstrapOptions,
  work: (run: Run) => Promise<Result>,
): Promise<Result> {
  const file = readClusterFile(path);
  const statePath = options.stateDir ?? defaultStateDirectory(path, file);
  return withMachines(file, openStateDirectory(statePath, file.name, options.dryRun ?? false), options, work);
}

/** Keeps scaled timeouts within the range of Node's timers. */
const PATIENCE_MS_MAX = 86_400_000;

/** Does `work` with the operator's keys, jump host and terminal. Unlocks `directory` afterwards. */
export async function withMachines<Result>(
  file: ClusterFile,
  directory: StateDirectory,
  options: BootstrapOptions,
  work: (run: Run) => Promise<Result>,
): Promise<Result> {
  const isDry = options.dryRun ?? false;
  const { global } = options;
  const { sshIdentityFile: given } = global;
  const width = Math.max(...file.machines.map(({ name }) => name.length), "cluster".length);
  const say = options.isQuiet ? () => {} : tell;
  const report = createReport(say, width);

  const { signal } = createInterruption(() => {
    tell("Stopping after the current steps; press Ctrl-C again to stop immediately");
    return new FlotillaError("interrupted", "interrupted", { hint: "run the command again to resume" });
  });

  const ask = async (question: string): Promise<boolean> => {
    if (options.yes) say(`${question}: yes (--yes)`);
    return options.yes ?? confirm(question, signal);
  };

  // Neither --yes nor "yes" agrees, because a script gives those to every run, to trust host keys. One "off" covers the whole run.
  let piped: Promise<string | undefined> | undefined;
  const vouch = async (question: string): Promise<boolean> =>
    (await (piped ??= readAnswer())) === "off" || confirm(question, signal);

  try {
    const restore = options.restore === undefined ? undefined : readBackup(options.restore);
    const state = await unlockKeys(directory, global.passphraseFile, signal);
    const sshIdentityFile = given ?? file.identityFile;
    const ssh = { ...global, ...(sshIdentityFile && { sshIdentityFile }) };

    // The login outlasts the signal, because the current steps need it.
    const jump =
      file.jump === undefined
        ? undefined
        : await openJump(file.jump, ssh, new AbortController().signal, options.yes ?? false);

    return await work({
      file,
      state,
      keys: { given: given && resolvePath(".", given), listed: file.identityFile },
      logInWithSsh: (run, login) => logInWithSsh(global, run, login),
      configuredKnownHosts: (target) => configuredKnownHosts(global, target),
      workstation: {
        lookFor: (machine) => {
          const { tunnel: _, ...direct } = ssh;
          const routes = { ...savedRoutes(state), ...(file.jump !== undefined && { tunnel: file.jump }) };
          return lookForMachine({ ...direct, ...routes }, machine, signal, jump?.dial);
        },
        warn: (message) => report.warn("cluster", { message }),
      },
      savedPublicAddress: (address) => savedRoutes(state).publicAddresses[address],
      knownHostsFile: global.knownHostsFile && resolvePath(".", global.knownHostsFile),
      jump,
      report,
      signal,
      isDry,
      restore,
      isRecovering: options.recover ?? false,
      isRescuing: options.rescue ?? false,
      clock: systemClock,
      patienceMs: Math.min(Math.max(global.sshTimeout * 1000, file.lease.ttlMs ?? 0), PATIENCE_MS_MAX),
      rotated: new Set(options.rotate),
      progress: showProgress,
      confirm: ask,
      vouch,
      commandLine: commandLine(["flotillactl", ...process.argv.slice(2)]),
    });
  } finally {
    directory.unlock();
  }
}

/** Asks for the passphrase if the keys need one. */
async function unlockKeys(
  state: StateDirectory,
  passphraseFile: string | undefined,
  signal: AbortSignal,
): Promise<StateDirectory> {
  const keys = keysIn(state).map((name) => ({ pem: state.read(name) ?? "", at: join(state.path, name) }));
  const key = keys.find(({ pem }) => isSealed(pem));
  return withPassphrase(state, await findPassphrase(key, passphraseFile, signal));
}

function summarize({ changes, failures }: Report, isDry: boolean, say: (line: string) => void): void {
  const count = `${changes.length} ${changes.length === 1 ? "change" : "changes"}`;
  if (changes.length === 0) say("unchanged");
  else say(`${count} ${isDry ? "would be made" : "made"}`);

  const failed = [...new Set(failures.map(({ about }) => about))];
  if (failed.length > 0) say(`failed (see the errors above): ${failed.join(", ")}`);
}

const table = (machines: readonly MachineView[]): string[][] => [
  ["MACHINE", "IP", "STATUS", "MEMBER", "EXCLUSIVE", "METADATA", "NAME"],
  ...machines.map(({ id, address, status, member, isExclusiveCapable, metadata, name }) => [
    ...[formatId(id, false), address, status, member ?? "-", isExclusiveCapable ? "yes" : "no"],
    Object.entries(metadata)
      .map(([key, value]) => `${key}=${value}`)
      .sort()
      .join(",") || "-",
    name ?? "-",
  ]),
];

type Routes = Pick<Context, "publicAddresses" | "sshHosts">;

/** How an earlier bootstrap on this host reached the machines, including those that were deleted from the file since. */
function savedRoutes(state: StateDirectory): Required<Routes> {
  const saved = Object.values(readContexts().clusters).find(
    ({ cluster, caFile }) => cluster === state.cluster || caFile === join(state.path, "ca.crt"),
  );
  return { publicAddresses: saved?.publicAddresses ?? {}, sshHosts: saved?.sshHosts ?? {} };
}

/** An unlisted machine keeps its routes while it is enrolled, because the commands that remove it look for it first. */
function currentRoutes({ file, state }: Run, enrolled: readonly MachineView[]): Routes {
  const saved = savedRoutes(state);
  const unlisted = enrolled
    .filter(({ address }) => !file.machines.some((listed) => listed.address === address))
    .map(({ address }) => ({
      address,
      publicAddress: saved.publicAddresses[address],
      sshHost: saved.sshHosts[address],
    }));

  const machines = [...file.machines, ...unlisted];
  const publicAddresses = machines.flatMap(({ address, publicAddress }) =>
    publicAddress ? [[address, publicAddress]] : [],
  );

  const sshHosts = machines.flatMap(({ address, sshHost }) => (sshHost ? [[address, sshHost]] : []));
  return {
    ...(publicAddresses.length > 0 && { publicAddresses: Object.fromEntries(publicAddresses) }),
    ...(sshHosts.length > 0 && { sshHosts: Object.fromEntries(sshHosts) }),
  };
}

/** Saves how this host reaches the cluster, for later runs of flotillactl. Returns the message about it. */
function remember(
  run: Run,
  enrolled: readonly MachineView[],
  identityFile: string | undefined,
  isSuccessor: boolean,
): string {
  const { state } = run;
  const { name, machines, memberPort, jump } = run.file;
  const endpoints = machines
    .filter(({ isMember }) => isMember)
    .map((member) =>
      formatEndpoint({ kind: "https", host: operatorAddress(member), port: memberPort + 1, tls: {} }),
    );

  const [caFile, certFile, keyFile] = ["ca.crt", "operator.crt", "operator.key"].map((file) =>
    join(state.path, file),
  ) as [string, string, string];

  const context = {
    cluster: state.cluster,
    endpoint: endpoints.join(","),
    caFile,
    certFile,
    keyFile,
    ...(identityFile === undefined ? {} : { sshIdentityFile: identityFile }),
    ...(jump === undefined ? {} : { tunnel: jump }),
  };

  try {
    const mesh = run.file.mesh !== undefined && { hasMesh: true };
    const before = defaultCluster(readContexts());
    const here = noteContext(name, { ...context, ...currentRoutes(run, enrolled), ...mesh }, isSuccessor);
    const saved = `saved the connection settings as cluster ${here}`;
    if (defaultCluster(readContexts()) !== here) {
      return `${saved}; commands go to another cluster until you run flotillactl cluster use ${here}`;
    }

    const change = before === null || before === here ? "" : `, which replaces ${before} as the default`;
    return `${saved}${change}; flotillactl now works on this host and on every member`;
  } catch (error) {
    return [
      `cannot save the connection settings: ${describeError(error)}. flotillactl works on every member; to use it on this host, set:`,
      `  export FLOTILLACTL_ENDPOINT=${context.endpoint}`,
      `  export FLOTILLACTL_CA_FILE=${caFile} FLOTILLACTL_CERT_FILE=${certFile} FLOTILLACTL_KEY_FILE=${keyFile}`,
      ...(identityFile === undefined ? [] : [`  export FLOTILLACTL_SSH_IDENTITY_FILE=${identityFile}`]),
      ...(jump === undefined ? [] : [`  export FLOTILLACTL_TUNNEL=${jump}`]),
    ].join("\n");
  }
}

const jsonOf = (
  file: ClusterFile,
  cluster: string,
  { changes, warnings, failures }: Report,
  isDry: boolean,
  machines: readonly MachineView[] | undefined,
) => ({
  name: file.name,
  cluster,
  dryRun: isDry,
  changes,
  warnings,
  failures,
  machines: machines ?? null,
});
