import { join, resolve } from "node:path";
import { readBackup } from "../../api/client/backup-file.ts";
import type { MachineView } from "../../api/contract/contract.ts";
import { bootstrap } from "../../bootstrap/bootstrap.ts";
import { type ClusterFile, readClusterFile } from "../../bootstrap/cluster-file.ts";
import { operatorCertificates, operatorIdentities } from "../../bootstrap/identities.ts";
import { createReport, type Report } from "../../bootstrap/report.ts";
import type { Rotation, Run } from "../../bootstrap/run.ts";
import {
  defaultStateDirectory,
  keysIn,
  openStateDirectory,
  type StateDirectory,
  withPassphrase,
} from "../../bootstrap/state-dir.ts";
import { systemClock } from "../../clock.ts";
import { describeError, FlotillaError } from "../../error.ts";
import { isSealed } from "../../private-key.ts";
import { noteContext } from "../connection/contexts.ts";
import { findPassphrase } from "../connection/passphrase.ts";
import { formatId } from "../output/machine-name.ts";
import { formatTable } from "../output/table.ts";
import { confirm, showProgress, tell } from "../output/terminal.ts";

export interface BootstrapOptions {
  readonly dryRun?: boolean;
  readonly yes?: boolean;
  readonly stateDir?: string;
  readonly restore?: string;
  readonly rotate?: readonly Rotation[];
  /** Encrypts the private keys of the state directory. */
  readonly passphraseFile?: string | undefined;
  /** The SSH key that is tried first. */
  readonly sshIdentityFile?: string | undefined;
  /** Leaves out the lines for people. */
  readonly isQuiet: boolean;
}

/** What a run prints as JSON. */
export interface BootstrapResult {
  readonly hasFailed: boolean;
  readonly lines: readonly string[];
  readonly json: unknown;
}

/** Bootstraps what the file describes, with progress and summary on stderr. */
export const runBootstrap = (path: string, options: BootstrapOptions): Promise<BootstrapResult> =>
  withRun(path, options, async (run) => {
    const { file, state, report, isDry } = run;
    const { sshIdentityFile: given, isQuiet } = options;
    const say = isQuiet ? () => {} : tell;
    const machines = await bootstrap(run);
    summarize(report, isDry, say);
    if (machines && !isDry) say(remember(file, state, file.identityFile ?? (given && resolve(given))));
    return {
      hasFailed: report.failures.length > 0,
      lines: formatTable(machines && !isDry ? table(machines) : []),
      json: jsonOf(file, state.cluster, report, isDry, machines),
    };
  });

/** Reads the cluster file, and holds the lock of its state directory during `work`. */
export async function withRun<Result>(
  path: string,
  options: BootstrapOptions,
  work: (run: Run) => Promise<Result>,
): Promise<Result> {
  const file = readClusterFile(path);
  const isDry = options.dryRun ?? false;
  const restore = options.restore === undefined ? undefined : readBackup(options.restore);
  const { sshIdentityFile: given } = options;
  const identities = operatorIdentities({ given, listed: file.identityFile }, process.env);
  const directory = openStateDirectory(
    options.stateDir ?? defaultStateDirectory(path, file),
    file.name,
    isDry,
  );
  const width = Math.max(...file.machines.map(({ name }) => name.length), "cluster".length);
  const say = options.isQuiet ? () => {} : tell;
  const report = createReport(say, width);
  const interruption = new AbortController();
  const interrupt = () => {
    tell("Stopping after the current steps; press Ctrl-C again to stop immediately");
    interruption.abort(
      new FlotillaError("interrupted", "interrupted", { hint: "run the command again to resume" }),
    );
  };
  for (const name of ["SIGINT", "SIGTERM"] as const) process.once(name, interrupt);
  const { signal } = interruption;
  const ask = async (question: string) => (await confirm(question, signal)) || false;
  try {
    const state = await unlockKeys(directory, options.passphraseFile, signal);
    return await work({
      file,
      state,
      identities,
      certificates: operatorCertificates({ given, listed: file.identityFile }, process.env),
      report,
      signal,
      isDry,
      restore,
      clock: systemClock,
      rotated: new Set(options.rotate),
      progress: showProgress,
      confirm: async (question) => {
        if (options.yes) say(`${question}: yes (--yes)`);
        return options.yes ?? ask(question);
      },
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

/** Saves how this host reaches the cluster, for later runs of flotillactl. Returns the message about it. */
function remember(
  { name, machines, memberPort }: ClusterFile,
  state: StateDirectory,
  identityFile: string | undefined,
): string {
  const endpoints = machines
    .filter(({ isMember }) => isMember)
    .map(({ address }) => `https://${address}:${memberPort + 1}`);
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
  };
  try {
    const here = noteContext(name, context);
    return `saved the connection settings as cluster ${here}; flotillactl now works on this host and on every member`;
  } catch (error) {
    return [
      `cannot save the connection settings: ${describeError(error)}. flotillactl works on every member; to use it on this host, set:`,
      `  export FLOTILLACTL_ENDPOINT=${context.endpoint}`,
      `  export FLOTILLACTL_CA_FILE=${caFile} FLOTILLACTL_CERT_FILE=${certFile} FLOTILLACTL_KEY_FILE=${keyFile}`,
      ...(identityFile === undefined ? [] : [`  export FLOTILLACTL_SSH_IDENTITY_FILE=${identityFile}`]),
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
