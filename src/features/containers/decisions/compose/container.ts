// Converts one service of a Compose project into the unit of its container. `convertService` calls the writers for each
// subject in turn, such as storage.ts, networks.ts and runtime.ts. The order of starts from `depends_on` is written
// here.

import { isUnitName } from "../../../../core/unit/name.ts";
import { isBelow } from "../../../../core/unit/values.ts";
import { pauseLockOf } from "../../../datasets/options/data.ts";
import { type NewAbsence, recordAbsences } from "./absences.ts";
import type { Dependency } from "./dependencies.ts";
import { imageOf } from "./images.ts";
import { type Project, readSource } from "./load.ts";
import { type Mount, targetsOf } from "./mounts.ts";
import { networkOwnerOf, writeNetworks, writePorts } from "./networks.ts";
import { checkProxySettings } from "./proxy-labels.ts";
import { literal } from "./quoting.ts";
import { writeReplicaLinks } from "./replica-links.ts";
import { refuseResolver } from "./resolver.ts";
import { writeRoutes } from "./routes.ts";
import { hookCommands, writeCommand, writeEnvironment, writeHealth, writeLifecycle } from "./runtime.ts";
import { warnOfRewrittenScalars } from "./scalars.ts";
import { writeSettings } from "./settings.ts";
import { type Storage, writeStorage } from "./storage.ts";
import { UnitWriter } from "./unit.ts";
import { forms, type Value } from "./values.ts";

/** What the conversion of one service has to know of the others. */
export interface Surroundings {
  readonly project: Project;
  readonly dependencies: readonly Dependency[];
  readonly mounts: ReadonlyMap<string, readonly Mount[]>;
  readonly writers: readonly Mount[];
  /** The services that run outside the group, with their numbers of instances. */
  readonly replicas: ReadonlyMap<string, number>;
}

export interface Container extends Storage {
  readonly unit: UnitWriter;
  readonly replicas: number | undefined;
  readonly networks: readonly string[];
  readonly newAbsences: readonly NewAbsence[];
}

const REPLICAS_MAX = 100;

/** Undefined for a service that runs once, in the project's group. */
export function replicasOf(service: Value): number | undefined {
  const own = service.get("x-flotilla").check("service.x-flotilla").get("replicas");
  const given = [own, service.get("deploy").get("replicas"), service.get("scale")].find(({ isSet }) => isSet);
  const count = given?.count();
  if (count === undefined || (count === 1 && given !== own)) return undefined;

  return count <= REPLICAS_MAX ? count : given?.refuse(`must be at most ${REPLICAS_MAX}`);
}

export function convertService(around: Surroundings, name: string, service: Value): Container {
  const { project, dependencies, writers, mounts: allMounts } = around;
  const replicas = around.replicas.get(name);
  const unit = new UnitWriter(project, `${project.name}-${name}`);
  const image = imageOf(project, name, service.check("service"));
  const ownName = service.get("container_name").text(forms.name);
  const container = replicas === undefined ? (ownName ?? unit.stem) : `${unit.stem}-%i`;
  const awaiting = dependencies.filter(({ on }) => on === name);

  const isAwaitedAs = (wanted: Dependency["condition"]) =>
    awaiting.some(({ condition }) => condition === wanted);

  unit.identify("Service", name);
  unit.add("Container", "Image", image);
  unit.add("Container", "ContainerName", container);
  if (!image.startsWith("localhost/")) writeCredentials(unit, project, service);
  writeOrder(unit, around, name, service);
  writeCommand(unit, service);

  const environment = writeEnvironment(unit, project, service);
  refuseResolver(service.node, service.name, project.findings);
  warnOfRewrittenScalars(service);

  const aliases = [name, ...awaiting.flatMap(({ alias }) => alias ?? [])];
  const isApart = replicas !== undefined && !service.get("network_mode").isSet;
  const networks = isApart ? [] : writeNetworks(unit, project, service, aliases, container);

  // As in Docker, every user of a container with its own network may listen on port 80.
  if (
    !/^(host|service:|container:)/.test(service.get("network_mode").text() ?? "") &&
    !service.get("sysctls").get(lowPorts).isSet
  ) {
    unit.add("Container", "Sysctl", `${lowPorts}=0`);
  }

  if (around.replicas.has(networkOwnerOf(project, service) ?? "")) {
    service.get("network_mode").refuse("cannot name a service that has replicas");
  }

  const ports = writePorts(unit, project, service);
  writeRoutes(unit, project, service, ports);
  checkProxySettings(project, service, environment, ports);

  const mounts = around.mounts.get(name) ?? [];
  const isReplicated = replicas !== undefined;
  const storage = writeStorage(
    { project, unit, name, service, image, writers, allMounts, isReplicated },
    mounts,
  );

  writeSettings(unit, service);
  writeWorkingDirectory(unit, service, image, mounts);

  unit.add("Container", "HostName", defaultHostName(around, name, service));

  const pauseLock = pauseLockOf(`${project.name}.service`);
  const isJob = isAwaitedAs("service_completed_successfully");

  const hooks = (key: string): string[] =>
    isJob && service.get(key).isSet
      ? (service.get(key).refuse("is not supported for a job; make it part of command") ?? [])
      : hookCommands(unit, project, service.get(key), container);

  for (const line of hooks("post_start")) unit.add("Service", "ExecStartPost", line);
  if (!isJob) {
    writeHealth(unit, service, container, isAwaitedAs("service_healthy"));
  } else if (service.get("healthcheck").isSet) {
    service.get("healthcheck").warn("is ignored for a job");
  }

  writeLifecycle(unit, service, isJob);

  // A container that a snapshot has paused would be killed before it has seen the signal to stop.
  if (storage.data && !isJob) unit.add("Service", "ExecStop", `-flock --shared --wait 60 ${pauseLock} true`);

  // This also runs after the container has exited.
  for (const line of hooks("pre_stop")) unit.add("Service", "ExecStop", `-${line}`);
  if (isApart) writeReplicaLinks(unit, project, service, around.replicas);
  if (isReplicated && !(replicas === 0 && storage.data)) checkReplicated(service, storage, mounts);

  const places = [...environment.values()].map(({ at }) => at);
  const newAbsences = recordAbsences(project, unit, [name, service], places);
  return { ...storage, unit, replicas, networks, newAbsences };
}

/**
 * The output of `render` carries the registry credentials. `apply` sends them only with the pull, so that new ones change no unit.
 * A unit that has stored them keeps that copy, because its removal would be a change too.
 */
function writeCredentials(unit: UnitWriter, project: Project, service: Value): void {
  const credentials = readSource(project, "auth.json", service);
  if (credentials === undefined) return;

  const { members, isRerendering } = project.files;
  if (members === undefined) {
    unit.attach("auth.json", credentials);
  } else if (!isRerendering && unit.hasSecret("auth.json")) {
    unit.attach("auth.json", undefined);
  }
}

/** Only the machine can tell whether the image has the directory. On a mount, Podman creates it. */
function writeWorkingDirectory(
  unit: UnitWriter,
  service: Value,
  image: string,
  mounts: readonly Mount[],
): void {
  const path = service.get("working_dir").text() ?? "";
  const targets = targetsOf(service, mounts);

  // Other characters would not survive the variable.
  if (!/^\/[\w/.+@-]+$/.test(path) || targets.some((target) => isBelow(path, target))) return;

  unit.run("ExecStartPre", "working_directory", `--image=${image}`, path, ...targets.map(literal));
  unit.add("Service", "EnvironmentFile", "-%t/flotilla-compose/%N/@workdir");
  unit.add("Container", "PodmanArgs", "$WORKDIR_VOLUME");
}

const lowPorts = "net.ipv4.ip_unprivileged_port_start";

const HOST_NAME_LENGTH_MAX = 59;

/** Podman would choose another host name at each start, and programs such as RabbitMQ name their data after it. */
function defaultHostName(
  { project, replicas }: Surroundings,
  name: string,
  service: Value,
): string | undefined {
  if (service.get("hostname").isSet || service.get("uts").isSet) return undefined;

  // As in Docker, the name belongs to the network namespace.
  const key = networkOwnerOf(project, service) ?? name;
  const owner = project.services.get(key) ?? service;
  if (owner.get("network_mode").text() === "host") return undefined;

  const container = (!replicas.has(key) && owner.get("container_name").text()) || `${project.name}-${key}`;
  const label = container
    .replace(/[^a-z\d]/gi, "-")
    .slice(0, HOST_NAME_LENGTH_MAX)
    .replace(/-+$/, "");

  return literal(owner.get("hostname").text(forms.word) ?? label) + (replicas.has(key) ? "-%i" : "");
}

/** `Requires=` would restart a container whenever the other one changes, so dependencies only order the starts. */
function writeOrder(unit: UnitWriter, around: Surroundings, name: string, service: Value): void {
  const { project, dependencies, replicas } = around;
  const group = `${project.name}.service`;
  const isInGroup = !replicas.has(name);

  if (isInGroup) {
    unit.add("Unit", "Requires", group);
    unit.add("Unit", "After", group);
    unit.add("Install", "WantedBy", `multi-user.target ${group}`);
  }

  for (const { on, condition, isRestarted, isOptional, value } of dependencies.filter(
    ({ of }) => of === name,
  )) {
    const other = `${project.name}-${on}.service`;
    if (replicas.has(on) && condition === "service_completed_successfully") {
      value.refuse(`cannot wait for the completion of ${on}, which has replicas; run that service once`);
      continue;
    }

    if (replicas.has(on)) {
      value.warn(
        `is ignored, because ${on} has replicas; they are reached as ${project.name}-${on}.flotilla`,
      );
      continue;
    }

    // The cluster would wait for ever for an optional service that fails.
    if (!isOptional) unit.add("X-Flotilla", "After", other);
    const awaiting = dependencies.filter((one) => one.on === on && one.condition !== "service_started");
    const own = awaiting.find(({ of }) => of === name);
    if (!own) unit.add("Unit", "X-ComposeAfterStart", other);

    if (!isInGroup) continue;

    // The other unit's start then lasts until it is healthy, which may be never.
    const lasts = awaiting.length > 0 && awaiting.every((one) => one.condition === "service_healthy");

    if (lasts && !own) unit.run("ExecStartPre", "await_start", other);
    else if (lasts && own?.isOptional) unit.run("ExecStartPre", "await_optional", other);
    else unit.add("Unit", "After", other);

    if (isOptional) continue;

    if (isRestarted) unit.add("Unit", "Requires", other);

    // Without a cluster, After= alone would also start the container when the other has failed.
    if (condition !== "service_started") unit.run("ExecStartPre", "expect_active", other);
  }

  const after = service.get("x-flotilla").get("after");
  for (const other of after.texts(forms.word)) {
    if (isUnitName(other)) unit.add("X-Flotilla", "After", other);
    else after.refuse("must list units, such as db@.service");
  }
}

function checkReplicated(service: Value, { data }: Storage, mounts: readonly Mount[]): void {
  const implied = mounts.filter(({ isImplied }) => isImplied).map(({ target }) => target);
  if (data && data !== service) {
    data.refuse("is data of the project, which a service with replicas cannot have");
  }

  if (implied.length > 0) {
    service.refuse(
      `has replicas, which cannot keep the data of their image's VOLUME; run it once, or if those may be lost, add tmpfs: ${JSON.stringify(implied)}`,
    );
  }

  if (service.get("network_mode").text()?.includes(":")) {
    service.get("network_mode").refuse("cannot name a service if this one has replicas");
  }

  if (service.get("container_name").isSet) {
    service.get("container_name").warn("is ignored, because the service has replicas");
  }
}
