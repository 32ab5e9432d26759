// The entry point of the conversion from a Compose project to units. `convertProject` loads the project (load.ts),
// decides where its data lie (layout.ts), and converts each service (container.ts), network and volume. It adds one
// unit for the project as a whole, which all containers require and which declares their dataset.

import { formatAddressHook, parseAddress, parseAddressHook } from "../../../addresses/options.ts";
import { dataDirectoryOf } from "../../options/compose.ts";
import { serviceOf } from "../../options.ts";
import type { PullPolicy } from "../../state.ts";
import type { NewAbsence } from "./absences.ts";
import { type Container, convertService, replicasOf } from "./container.ts";
import { readDependencies } from "./dependencies.ts";
import { otherUserOf, readDeployedStorage } from "./deployed-storage.ts";
import { convertVolume } from "./driver-volumes.ts";
import { createFindings, type Finding } from "./findings.ts";
import { type Build, buildOf, ownPullPolicy } from "./images.ts";
import { type Layout, planLayout } from "./layout.ts";
import {
  defaultName,
  loadProject,
  mentionsExtension,
  type Project,
  type ProjectFiles,
  readSource,
} from "./load.ts";
import { requiredMachineOf } from "./machine.ts";
import { readMounts } from "./mounts.ts";
import { convertNetwork, isMacvlan } from "./networks.ts";
import type { Archive } from "./release-files.ts";
import { warnOfNeedlessDataset, writersAmong } from "./shared-files.ts";
import { groupingNetworks, isAnyShared } from "./shared-networks.ts";
import type { DataMount } from "./storage.ts";
import { type OutputFile, scriptOf, UnitWriter } from "./unit.ts";
import { forms } from "./values.ts";

/** The units of a Compose project. They are incomplete if `findings` has an error. */
export interface Conversion extends Pick<Layout, "questions" | "undeclaredPaths"> {
  readonly name: string;
  readonly files: readonly OutputFile[];
  readonly archives: readonly Archive[];
  /** The cluster has data of the project, which may have been imported or destroyed. */
  readonly hasDataset?: boolean;
  readonly dataMounts: readonly DataMount[];
  readonly builds: readonly Build[];
  /** The services and templates that have a `pull_policy`. */
  readonly pullPolicies: Readonly<Record<string, PullPolicy>>;
  /** The services that the files define, with the instances of replicated ones. */
  readonly units: readonly string[];
  /** The active services, including those that are scaled to zero. */
  readonly services: readonly string[];
  readonly newAbsences: readonly NewAbsence[];
  /** The directories that are build contexts or are mounted. Their files are not units. */
  readonly directories: readonly string[];
  /** See `Project.sources`. */
  readonly sources: ReadonlySet<string>;
  /** The files that are read as secrets, apart from those of `env_file`. They need not exist. */
  readonly secretFiles: readonly string[];
  readonly environmentFiles: readonly string[];
  readonly findings: readonly Finding[];
  /** A file has `x-flotilla`, so it is meant for a cluster. */
  readonly hasExtension: boolean;
}

const declarations = [
  ["networks", "network"],
  ["volumes", "volume"],
  ["secrets", "secret"],
  ["configs", "secret"],
] as const;

const nothing = {
  files: [],
  archives: [],
  dataMounts: [],
  questions: [],
  undeclaredPaths: [],
  builds: [],
  pullPolicies: {},
  units: [],
  services: [],
  newAbsences: [],
  directories: [],
  secretFiles: [],
  environmentFiles: [],
  sources: new Set<string>(),
};

/** Converts the project of a Compose file. `script` is the text of scripts/compose.sh. */
export function convertProject(file: string, files: ProjectFiles, script: string): Conversion {
  const findings = createFindings();
  const project = loadProject(file, files, findings);

  const hasExtension = mentionsExtension(file, files);
  if (!project) return { ...nothing, name: defaultName(files.name), hasExtension, findings: findings.list() };

  const { name, sources } = project;
  const { secretFiles, environmentFiles } = privateFilesOf(project);
  for (const path of [...secretFiles, ...environmentFiles]) sources.add(path);

  const services = [...project.services];
  const { mounts, machine, questions, undeclaredPaths } = planLayout(
    project,
    new Map(services.map(([key, service]) => [key, readMounts(project, key, service)])),
    (key) => (replicasOf(project.root.get("services").get(key)) ?? 0) > 0,
  );

  const around = {
    project,
    mounts,
    dependencies: readDependencies(project),
    writers: writersAmong(mounts),
    replicas: replicaCountsOf(project),
  };

  const converted = services.map(([key, service]) => convertService(around, key, service));
  const dataMounts = converted.flatMap((one) => one.dataMounts);
  warnOfNeedlessDataset(project, around.writers, dataMounts);

  // A service that is scaled to zero keeps its data, but gets no template, whose instances could start away from them.
  const containers = converted.filter(({ replicas, data }) => replicas !== 0 || !data);
  const builds = services.flatMap(([key, service]) => buildOf(project, key, service) ?? []);

  // A declaration that no service uses is checked nowhere else.
  for (const [key, scope] of declarations) {
    for (const [, declared] of project.root.get(key).entries()) declared.check(scope);
  }

  const group = convertGroup(project, machine, converted);
  const distinct = (key: "networks" | "volumes") => [...new Set(containers.flatMap((one) => one[key]))];

  const finished = containers.map(({ unit, replicas }) =>
    unit.finish(`${unit.stem}${replicas === undefined ? "" : "@"}.container`),
  );

  const texts = [group, ...finished].flatMap(([unit]) => (unit && !unit.name.includes("@") ? unit.text : []));
  const grouping = groupingNetworks(project, distinct("networks"), texts.join(""));
  const isJoining = !files.members?.get(`${name}.service`)?.machine && isAnyShared(project, grouping);

  const units = [
    group,
    ...finished,
    ...distinct("networks").map((key) => convertNetwork(project, key, grouping.includes(key))),
    ...distinct("volumes").map((key) => convertVolume(project, key)),
  ];

  const names = units.map(([unit], index) => (index === 0 ? `${name}.service` : serviceOf(unit?.name ?? "")));
  const all = [...units.flat(), { name: scriptOf(name), text: script, isSecret: false }];
  for (const list of [names, all.map((one) => one.name), builds.map(({ image }) => image)]) {
    for (const duplicate of list.filter((one, index) => list.indexOf(one) < index)) {
      findings.refuse(project.root, `two parts of the project would be named ${duplicate}; rename one`);
    }
  }

  const instances = containers.flatMap(({ unit, replicas = 0 }) =>
    Array.from({ length: replicas }, (_, index) => `${unit.stem}@${index + 1}.service`),
  );

  return {
    name,
    files: all,
    dataMounts,
    hasDataset: Boolean(files.survey?.dataset),
    // The survey also tells whether imported data keep the project from joining others.
    questions: isJoining ? [...questions, dataDirectoryOf(name)] : questions,
    undeclaredPaths,
    archives: containers.map(({ archive }) => archive).filter(({ members }) => members.length > 0),
    builds,
    pullPolicies: Object.fromEntries(
      services.flatMap(([key, service]) => {
        const policy = ownPullPolicy(service);
        return policy ? [[`${name}-${key}${around.replicas.has(key) ? "@" : ""}.service`, policy]] : [];
      }),
    ),
    units: [...names, ...instances],
    services: [...project.services.keys()],
    newAbsences: converted.flatMap((one) => one.newAbsences),
    directories: directoriesOf(project),
    sources,
    secretFiles,
    environmentFiles,
    hasExtension,
    findings: findings.list(),
  };
}

const replicaCountsOf = ({ services }: Project): Map<string, number> =>
  new Map(
    [...services].flatMap(([key, service]) => {
      const count = replicasOf(service);
      return count === undefined ? [] : [[key, count] as const];
    }),
  );

/** Services of inactive profiles count too. Their mistakes are not reported. */
function directoriesOf(project: Project): string[] {
  const quiet = { ...project, findings: createFindings() };
  const all = project.root.reportingTo(quiet.findings).get("services").entries();
  return all.flatMap(([name, service]) => [
    ...[buildOf(quiet, name, service)].flatMap((build) =>
      build ? [build.context, ...build.otherContexts.values()] : [],
    ),
    ...readMounts(quiet, name, service).flatMap(({ kind, source }) =>
      kind === "project" ? project.files.locate(source) : [],
    ),
  ]);
}

/** The files that may contain passwords, even if no active service reads them. */
function privateFilesOf(project: Project): Record<"secretFiles" | "environmentFiles", string[]> {
  const root = project.root.reportingTo(createFindings());

  const each = (key: string) =>
    root
      .get(key)
      .entries()
      .map(([, value]) => value);

  const secrets = each("secrets").flatMap((secret) => secret.get("file").text() ?? []);
  const environment = each("services")
    .flatMap((service) => service.get("env_file").items())
    .flatMap((item) => (item.node?.kind === "map" ? item.get("path") : item).text() ?? []);

  const hook = parseAddressHook(root.get("x-flotilla").get("address_hook").text() ?? "");
  return {
    secretFiles: ["restic.env", "auth.json", ...(hook ? [hook.file] : []), ...secrets].map(
      project.files.locate,
    ),
    environmentFiles: environment.map(project.files.locate),
  };
}

/**
 * The unit that all containers require. It names no container and no volume, because every change of it restarts them all.
 * Also adds the project's constraints to the containers.
 */
function convertGroup(
  project: Project,
  machineOfPaths: string | undefined,
  containers: readonly Container[],
): OutputFile[] {
  const extension = project.root.get("x-flotilla").check("x-flotilla");
  const unit = new UnitWriter(project, project.name);
  const isShared = otherUserOf(readDeployedStorage(project.files.deployed), project.name) !== undefined;
  const hasData = isShared || containers.some(({ data }) => data);

  unit.identify();
  unit.add("Service", "Type", "oneshot");
  unit.add("Service", "RemainAfterExit", "yes");

  const directory = dataDirectoryOf(project.name);
  unit.add("Service", "ExecStart", hasData ? `install -d -m 0700 ${directory} ${directory}/volumes` : "true");
  unit.add("Install", "WantedBy", "multi-user.target");
  unit.add("X-Fleet", "MachineID", requiredMachineOf(project) ?? machineOfPaths);

  // A new container's image is delivered before the cluster knows its group, so it needs the constraint itself.
  const placed = [unit, ...containers.map((one) => one.unit)];

  for (const pair of extension.get("metadata").texts([/^[\w.-]+=[\w./:-]+$/, "a list of KEY=VALUE"])) {
    for (const one of placed) one.add("X-Fleet", "MachineMetadata", pair);
  }

  const members = containers.filter(({ replicas }) => replicas === undefined);
  const hasAddress =
    extension.get("address").isSet ||
    members.some(({ networks }) => networks.some((key) => isMacvlan(project, key)));

  if (hasData || hasAddress || members.some(({ writesOutside }) => writesOutside)) {
    for (const one of members) one.unit.add("X-Flotilla", "Exclusive", "yes");
  }

  for (const item of extension.get("address").oneOrMore()) {
    const text = item.text(forms.line);
    if (text === undefined || parseAddress(text)) unit.add("X-Flotilla", "Address", text);
    else item.refuse("must be IP[/LENGTH] [INTERFACE], such as 192.0.2.50/24");
  }

  writeAddressHook(unit, project);
  const isManual = extension.get("failover_delay").text() === "infinity";
  if (isManual) unit.add("X-Flotilla", "FailoverDelay", "infinity");

  const delayMs = isManual ? undefined : extension.get("failover_delay").duration();
  if (delayMs !== undefined && delayMs > 3_600_000) {
    extension.get("failover_delay").refuse("must be at most 1h, or infinity");
  }

  if (delayMs !== undefined) unit.add("X-Flotilla", "FailoverDelay", `${Math.ceil(delayMs / 1_000)}s`);
  if (!hasData) {
    for (const key of ["backup", "backup_interval", "standby", "interval", "max_data_loss"]) {
      const value = extension.get(key);

      // An image may have a VOLUME, which is known only in the last conversion.
      if (key === "backup" && project.files.imageVolumes && (value.text() ?? "false") !== "false") {
        value.refuse("would save nothing, because the project has no volumes; add one, or remove the key");
      } else if (value.isSet) {
        value.warn("is ignored, because the project has no volumes");
      }
    }

    return unit.finish(`${project.name}.service`);
  }

  unit.add("X-Flotilla", "Data", directory);
  writeStandby(unit, project);
  unit.add("X-Flotilla", "DataInterval", timeOf(project, "interval"));

  const isUnlimited = extension.get("max_data_loss").text() === "infinity";
  unit.add("X-Flotilla", "MaxDataLoss", isUnlimited ? "infinity" : timeOf(project, "max_data_loss"));

  const secrets = writeBackup(unit, project);
  return [...unit.finish(`${project.name}.service`), ...secrets];
}

/** A project records that it took the cluster's default, because a change of the default must not move its data. */
function writeStandby(unit: UnitWriter, { name, root, files }: Project): void {
  const stated = root
    .get("x-flotilla")
    .get("standby")
    .text([/^(true|yes|sync( \S+)?)$/, "true, sync, or sync and a size, such as sync 20G"]);

  const deployed = files.deployed?.get(`${name}.service`) ?? "";
  const dataset = files.survey?.dataset;
  const hasSnapshots = /^Data=/m.test(deployed)
    ? !/^DataStandby=sync/m.test(deployed)
    : dataset?.isUsed && !dataset.isUnmounted;

  // The record stays when a size is stated later, so that nothing restarts.
  const isDefault =
    /^X-DefaultStorage=sync$/m.test(deployed) || (stated === undefined && files.prefersSync && !hasSnapshots);

  const standby = stated ?? (isDefault ? "sync" : "yes");
  const isSync = standby.startsWith("sync");
  if (isSync && isDefault) unit.add("Unit", "X-DefaultStorage", "sync");
  unit.add("X-Flotilla", "DataStandby", isSync ? standby : "yes");
}

function writeAddressHook(unit: UnitWriter, project: Project): void {
  const extension = project.root.get("x-flotilla");
  const value = extension.get("address_hook");
  const given = value.text(forms.line);
  if (given === undefined) return;

  const hook = parseAddressHook(given);
  if (!hook) {
    return void value.refuse(
      "must be the file name of a script, or hetzner:FILE, digitalocean:FILE or aws:FILE",
    );
  }

  if (!extension.get("address").isSet) return void value.refuse("requires address");

  const text = readSource(project, hook.file, value);
  if (text === undefined) {
    value.lack(`names ${project.files.label(hook.file)}, which does not exist`, unit.hasSecret(hook.file));
  }

  unit.attach(hook.file, text);
  unit.add("X-Flotilla", "AddressHook", formatAddressHook({ ...hook, file: `${unit.stem}.${hook.file}` }));
}

function timeOf({ root }: Project, key: string): string | undefined {
  const value = root.get("x-flotilla").get(key);
  const ms = value.duration();
  if (ms !== undefined && ms < 1_000 && key !== "max_data_loss") return value.refuse("must be at least 1s");

  return ms === undefined ? undefined : `${ms / 1_000}s`;
}

function writeBackup(unit: UnitWriter, project: Project): OutputFile[] {
  const extension = project.root.get("x-flotilla");
  const backup = extension.get("backup");
  const repository = backup.text([/^(true|false|(\/|\w+:)[^\s"'\\]+)$/, "true or a restic repository"]);

  if (repository === undefined || repository === "false") {
    if (extension.get("backup_interval").isSet) extension.get("backup_interval").refuse("requires backup");
    return [];
  }

  if (/:\/\/[^/]*@/.test(repository)) {
    backup.refuse("has a password; write true, and put RESTIC_REPOSITORY= in restic.env");
  }

  const text = readSource(project, "restic.env", backup);
  if (text === undefined) {
    const isKept = unit.hasSecret("restic.env", "DataSecret");
    const detail = isKept ? "which does not exist" : "with RESTIC_PASSWORD=";
    backup.lack(`needs ${project.files.label("restic.env")}, ${detail}`, isKept);
  }

  const name = `${project.name}.restic.env`;
  unit.add("X-Flotilla", "DataBackup", repository === "true" ? "yes" : repository.replaceAll("%", "%%"));
  unit.add("X-Flotilla", "DataBackupInterval", timeOf(project, "backup_interval"));
  unit.add("X-Flotilla", "DataSecret", name);

  return text === undefined ? [] : [{ name, text, isSecret: true }];
}
