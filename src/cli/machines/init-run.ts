// `flotillactl init` turns a list of SSH hosts into a first cluster file and application. This file is the sequence of
// that command: log in, inspect the machines, write the files, and tell the user what to run next. Start at `runInit`;
// bootstrap/init/ decides what the files say.

import { homedir } from "node:os";
import { basename, dirname, resolve } from "node:path";
import { type ClusterFile, parseClusterFile, resolvePath } from "../../bootstrap/cluster-file.ts";
import {
  type Application,
  composeApplication,
  exampleApplication,
  extend,
  filesFor,
  packagesOn,
} from "../../bootstrap/init/application.ts";
import {
  clusterNameOf,
  type Draft,
  type DraftMachine,
  explainDraft,
  formatClusterFile,
} from "../../bootstrap/init/draft.ts";
import {
  createFiles,
  excludeFromGit,
  excludeFromImages,
  findComposeFiles,
  isTaken,
} from "../../bootstrap/init/files.ts";
import { type Inspection, inspectForDraft } from "../../bootstrap/init/inspect.ts";
import {
  dnsRecords,
  explainRecords,
  type ProxyPlan,
  planProxy,
  withUpdater,
} from "../../bootstrap/init/proxy.ts";
import { answersDirectly, isFromKeyFile } from "../../bootstrap/login.ts";
import { chooseMesh } from "../../bootstrap/mesh/suggestion.ts";
import type { Run } from "../../bootstrap/run.ts";
import { defaultStateDirectory, openStateDirectory } from "../../bootstrap/state-dir.ts";
import { leaseForRoundTrip } from "../../core/lease/tolerance.ts";
import { commandLine } from "../../core/machine/ssh/shell.ts";
import { formatAddress } from "../../core/raft/address.ts";
import { choosePool } from "../../features/datasets/setup/pool-size.ts";
import { syncObstacles, syncWarningsOn, withSync } from "../../features/sync-volumes/setup/suggestion.ts";
import { FlotillaError } from "../../util/error.ts";
import { readSettings } from "../../util/text-file.ts";
import type { GlobalOptions } from "../arguments/global-options.ts";
import { type ConfiguredLogin, configuredLogin } from "../connection/ssh-config.ts";
import { parseDestination } from "../connection/system-ssh.ts";
import { usageError } from "../exit.ts";
import { formatTable } from "../output/table.ts";
import { output, printJson } from "../output/terminal.ts";
import { withMachines } from "./bootstrap-run.ts";
import { chooseFailover, type FailoverChoice, type FailoverOptions } from "./init-failover.ts";

export interface InitOptions extends FailoverOptions {
  readonly jump?: string;
  readonly json?: boolean;
}

const clusterFileName = "cluster.toml";

/** @throws FlotillaError `usage` */
function resolveLogin(host: string, global: GlobalOptions): ConfiguredLogin {
  // The other errors repeat the argument.
  if (/:.*@/.test(host.replace(/^ssh:/, ""))) {
    throw usageError("a login cannot include a password", "install your SSH key with ssh-copy-id USER@HOST");
  }

  return configuredLogin(parseDestination(host), global);
}

/** The logins as a cluster file, whose machines are named as they were typed. @throws FlotillaError `usage` */
function fileOfHosts(
  hosts: readonly string[],
  logins: readonly ConfiguredLogin[],
  options: InitOptions,
  global: GlobalOptions,
): ClusterFile {
  const [jump, otherJump] = new Set(logins.flatMap((login) => options.jump ?? login.jump ?? []));
  if (otherJump !== undefined) {
    throw usageError(
      `~/.ssh/config names different jump hosts, ${jump} and ${otherJump}`,
      "name one that reaches all machines with --jump",
    );
  }

  const machine = logins.map(({ host, alias, user, port }, index) => ({
    name: `m${index}`,
    // A member needs an IP address, and only the machine can tell which.
    address: `0.0.${index >> 8}.${index & 255}`,
    public_address: host,
    ssh_host: alias,
    member: index === 0,
    user,
    port,
  }));

  const written = {
    name: clusterNameOf(basename(resolve())),
    ssh: { user: global.sshUsername, identity: identityOf(global.sshIdentityFile), jump },
    machine,
  };

  let file: ClusterFile;
  try {
    file = parseClusterFile(written, clusterFileName);
  } catch (error) {
    if (!(error instanceof FlotillaError)) throw error;

    const message = error.message
      .replace(
        /machine\[(\d+)\]\.(\w+):/g,
        (_, index, key) => `the ${key === "user" ? key : "host"} in ${hosts[index]}`,
      )
      .replace("ssh.jump:", options.jump ? "--jump" : "without --jump, ProxyJump of ~/.ssh/config")
      .replace("ssh.user:", "--ssh-username");

    throw usageError(message, "name each machine as [USER@]HOST[:PORT]");
  }

  const machines = file.machines.map(({ publicAddress, ...listed }, index) => ({
    ...listed,
    address: publicAddress ?? listed.address,
    name: hosts[index] ?? listed.name,
  }));

  const places = machines.map(({ address, port }) => `${address} ${port}`);
  const twin = hosts.find((_, index) => places.indexOf(places[index] ?? "") !== index);
  if (twin !== undefined) throw usageError(`${twin} is given more than once`);

  return { ...file, machines };
}

/** A ProxyCommand leads only to sshd, not to the API. A machine that does not answer without it therefore becomes the jump host. */
async function chooseRoute(
  run: Run,
  machines: readonly DraftMachine[],
  logins: readonly ConfiguredLogin[],
): Promise<{ readonly jump: string | undefined; readonly machines: readonly DraftMachine[] }> {
  const proxied = run.jump ? [] : machines.filter((_, index) => logins[index]?.proxyCommand);
  for (const { host, sshHost = host, user, port, hostKey } of proxied) {
    if (await answersDirectly(run, { address: host, user, port, hostKey })) continue;

    run.report.warn(sshHost, {
      message: "only ProxyCommand reaches the machine, so it becomes the jump host for all commands",
      hint: "while it is down, name another machine with --tunnel, or with jump in cluster.toml",
    });

    return {
      jump: `${user}@${formatAddress({ host: sshHost, port })}`,
      machines: machines.map((one) => ({ ...one, host: one.address, sshHost: one.sshHost ?? one.host })),
    };
  }

  return { jump: run.file.jump, machines };
}

/** @throws FlotillaError `file-exists` */
function refuseExisting(path: string, hint: string): void {
  if (isTaken(path)) throw new FlotillaError("file-exists", `${path} already exists`, { hint });
}

/** The path of a key, in a form that also works for a colleague whose key has the same name. */
function identityOf(keyFile: string | undefined): string | undefined {
  const path = keyFile && resolvePath(".", keyFile);
  return path?.startsWith(`${homedir()}/`) ? `~${path.slice(homedir().length)}` : path;
}

const table = (machines: readonly DraftMachine[]): string[] =>
  formatTable([
    ["NAME", "ADDRESS", "ROLE", "SYSTEM"],
    ...machines.map(({ name, address, isMember, isWitness, system }) => [
      name,
      address,
      isWitness ? "witness" : isMember ? "member" : "worker",
      system,
    ]),
  ]);

export function describeProjects(paths: readonly string[], created: readonly string[]): string[] {
  if (paths.length === 0) return [];

  const example =
    "app/ is only an example; if you do not want it, delete it, and remove Redis or Valkey from packages in cluster.toml";

  return [
    `The application is the Compose project in ${paths.join(", and that in ")}`,
    ...(created.includes("app/store.service") ? [example] : []),
  ];
}

function explainMembers(machines: readonly DraftMachine[], isSync: boolean): string[] {
  if (machines.length === 1) {
    return [
      "With one machine, services keep running if Flotilla fails, but they have no standby",
      "Failover needs three members; docs/guides/install.md shows how to add them later",
    ];
  }

  if (machines.length === 2) {
    return [
      "If one of the two machines is lost, the other keeps its services, and takes over the rest after flotillactl bootstrap --rescue",
      ...(isSync ? ["Until then, synchronous volumes accept no writes"] : []),
      "Automatic failover needs a third member, which can be a small witness; see docs/guides/install.md",
    ];
  }

  return machines
    .filter(({ isWitness }) => isWitness)
    .map(
      ({ name }) =>
        `${name} has too little disk space for a pool, so it is a witness: it votes, but runs no units`,
    );
}

const nextCommands = (application: Application, machines: readonly DraftMachine[]): string[] => [
  `flotillactl bootstrap ${clusterFileName}`,
  ...application.directories.map((directory) => commandLine(["flotillactl", "apply", directory])),
  ...(machines.length < 3 ? [] : ["flotillactl ready"]),
];

const explainNext = (commands: readonly string[]): string[] => [
  "",
  "Next, run:",
  ...commands.map((command) => `  ${command}`),
];

const viewMachine = ({ name, address, isMember, isWitness, system }: DraftMachine) => ({
  name,
  address,
  member: isMember,
  ...(isWitness && { witness: true }),
  system,
});

const cannotUse = (machines: readonly string[]): FlotillaError =>
  new FlotillaError("init-failed", `cannot use ${[...new Set(machines)].join(", ")}`, {
    hint: "nothing was written; correct the errors above, and run the command again",
  });

/** `obstacles` says why the machines cannot have synchronous volumes. @throws FlotillaError `init-failed` */
async function chooseStorage(
  run: Run,
  machines: readonly DraftMachine[],
  options: InitOptions,
): Promise<FailoverChoice & { readonly obstacles: readonly string[] }> {
  const withUnits = machines.filter(({ isWitness }) => !isWitness);
  const obstacles = syncObstacles(withUnits);
  const cluster = { hasStandby: withUnits.length > 1, canSync: obstacles.length === 0 };
  const { isSync, maxDataLoss } = await chooseFailover(options, cluster, run.signal);

  if (isSync && obstacles.length > 0) {
    throw new FlotillaError("init-failed", `cannot use --storage sync: ${obstacles.join("; ")}`, {
      hint: "nothing was written; correct that, or run the command without --storage",
    });
  }

  for (const machine of isSync ? machines : []) {
    for (const warning of syncWarningsOn(machine)) run.report.warn(machine.name, warning);
  }

  return { isSync, maxDataLoss, obstacles };
}

const withChoices = async (
  run: Run,
  inspection: Inspection,
  logins: readonly ConfiguredLogin[],
  options: InitOptions,
) => ({
  ...inspection,
  ...(await chooseRoute(run, inspection.machines, logins)),
  ...(await chooseStorage(run, inspection.machines, options)),
});

/** @throws FlotillaError `file-exists` */
export function chooseApplication(
  composeFiles: readonly string[],
  proxy: ProxyPlan,
  isSync: boolean,
): Application {
  const example = exampleApplication(isSync);
  if (composeFiles.length === 0) {
    for (const directory of example.directories) {
      refuseExisting(directory, "run flotillactl init in an empty directory");
    }

    return isSync ? withSync(example) : example;
  }

  let application: Application = { ...composeApplication, directories: composeFiles.map(dirname) };

  // A script that runs init goes on to apply the example, whatever the subdirectories hold.
  if (!application.directories.includes(".") && !example.directories.some(isTaken)) {
    application = extend(application, example.files, example.packages);
  }

  if (proxy.hosts.length > 0) {
    application = extend(application, proxy.files, { "apt-get": ["caddy"], dnf: ["caddy"] });
  }

  return isSync ? withSync(application) : application;
}

const subnetsIn = (composeFiles: readonly string[]): string[] =>
  composeFiles.flatMap((path) => readSettings(path).match(/(?<=\bsubnet\W+)[\d.]+\/\d+/g) ?? []);

/** A build that copies the whole directory would otherwise put the cluster's CA into an image. Returns the changed files. */
function excludeFromBuilds(composeFiles: readonly string[], statePath: string): string[] {
  const isBuilt = composeFiles.some((path) => /\bbuild["']?\s*:/.test(readSettings(path)));
  return isBuilt ? excludeFromImages(".", [clusterFileName, basename(statePath)]) : [];
}

/** Inspects the machines, and writes cluster.toml and an application into the current directory. */
export async function runInit(
  hosts: readonly string[],
  options: InitOptions,
  global: GlobalOptions,
): Promise<void> {
  const logins = hosts.map((host) => resolveLogin(host, global));
  const file = fileOfHosts(hosts, logins, options, global);

  refuseExisting(
    clusterFileName,
    "to add a machine, add a [[machine]] table to it, and run flotillactl bootstrap cluster.toml",
  );

  const composeFiles = findComposeFiles(".");
  const avoided = subnetsIn(composeFiles);
  const proxy = planProxy(".", composeFiles);

  // The user may still choose synchronous volumes, once it is known whether the machines can have them.
  const proposed = chooseApplication(composeFiles, proxy, options.storage === "sync");

  const statePath = defaultStateDirectory(clusterFileName, file);

  // The host keys go into the cluster file, so the state directory is not written.
  const state = openStateDirectory(statePath, file.name, true);
  const keyFile = global.sshIdentityFile ?? logins.find((login) => login.keyFile)?.keyFile;
  const how = {
    ...options,
    global: { ...global, ...(keyFile && { sshIdentityFile: keyFile }) },
    isQuiet: options.json ?? false,
  };

  const { found, warnings, failures } = await withMachines(file, state, how, async (run) => {
    const inspection = await inspectForDraft(run, proposed, avoided);
    const found = inspection && (await withChoices(run, inspection, logins, options));
    run.signal.throwIfAborted();
    return { ...run.report, found };
  });

  if (found === undefined) {
    if (options.json) {
      printJson({ name: file.name, machines: [], created: [], extended: [], next: [], warnings, failures });
    }

    throw cannotUse(failures.map(({ about }) => about));
  }

  const { mesh, machines } = chooseMesh(found.machines, found.inCluster, avoided);
  const lease = leaseForRoundTrip(found.roundTripMs ?? 0);
  const withUnits = machines.filter(({ isWitness }) => !isWitness);
  const { isSync, maxDataLoss, obstacles } = found;
  const application = chooseApplication(composeFiles, proxy, isSync);

  // With an identity in the file, bootstrap tries no other key. A key of `Host *` may not be the one that was accepted.
  const isKeyUsed =
    keyFile !== undefined && machines.every((machine) => isFromKeyFile(machine, resolvePath(".", keyFile)));

  const pool = isSync ? { size: null, reason: "synchronous volumes need none" } : choosePool(withUnits);
  const draft: Draft = {
    name: file.name,
    identity: identityOf(isKeyUsed ? keyFile : global.sshIdentityFile),
    jump: found.jump,
    machines,
    pool,
    isSync,
    maxDataLoss,
    lease,
    roundTripMs: found.roundTripMs,
    mesh: mesh.subnet,
    meshObstacle: mesh.obstacle,
    avoided,
    packagesOf: (machine) => packagesOn(application, machine),
  };

  const extended = [...excludeFromBuilds(composeFiles, statePath), ...excludeFromGit(".")];
  const applicationFiles = filesFor(application, machines).map((one) => withUpdater(one, proxy, withUnits));
  const files = [{ path: clusterFileName, text: formatClusterFile(draft) }, ...applicationFiles];
  createFiles(".", files);

  const created = files.map(({ path }) => path);
  const result = {
    name: file.name,
    machines: machines.map(viewMachine),
    mesh,
    pool,
    sync: { isChosen: isSync, obstacles },
    maxDataLoss: maxDataLoss ?? null,
    lease: { ttlMs: lease.ttlMs, graceMs: lease.graceMs, roundTripMs: found.roundTripMs },
    dns: dnsRecords(proxy.hosts, withUnits),
    created,
    extended,
    next: nextCommands(application, machines),
    warnings,
    failures,
  };

  output(options, result, () => [
    ...table(machines),
    "",
    `Created ${created.join(", ")}`,
    ...extended.map((path) => `Added the files with keys and passwords to ${path}`),
    ...describeProjects(composeFiles, created),
    ...explainDraft(draft),
    "No backup outside the cluster is configured; see docs/guides/backups.md",
    ...explainMembers(machines, isSync),
    ...proxy.notes,
    ...explainRecords(result.dns),
    ...explainNext(result.next),
  ]);
}
