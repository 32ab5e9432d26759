// The candidate: a cluster of one release with Podman. m1 is the only member. Of three machines, it runs no project, so
// that each move, drain or power cut takes all projects from one worker to the other.
import { execFileSync } from "node:child_process";
import { rmSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { createClient } from "../../../../src/api/client/client.ts";
import { LOCAL_SOCKET } from "../../../../src/api/client/endpoint.ts";
import { affectsHealth, describeProblem } from "../../../../src/api/contract/problem.ts";
import type { Observed, UnitView } from "../../../../src/api/contract/unit.ts";
import type { ClusterStatus } from "../../../../src/cli/commands/cluster.ts";
import type { ReadyAnswer } from "../../../../src/features/readiness/routes/contract.ts";
import { systemClock } from "../../../../src/util/clock.ts";
import { clusterFile } from "../../rig/cluster.ts";
import { useOwnPodmanStorage } from "../../rig/podman.ts";
import { initPid } from "../../rig/power.ts";
import { waitUntil } from "../../rig/process.ts";
import { buildCommit, checkout } from "../../rig/release.ts";
import type { Rig } from "../../rig/rig.ts";
import { start } from "../../rig/run-client.ts";
import { loadFlotillactl, type Result } from "../client.ts";
import { type Cluster, cutPower } from "../releases/cluster.ts";
import { parseStep, type Step } from "../scenario.ts";
import { type Probe, packImage } from "./observe.ts";
import { directoryOf, LIMIT_MS, NOTHING, reboot, resultOf, type Side, type State } from "./play.ts";
import { IMAGE, type Project } from "./projects.ts";
import type { Claims } from "./recording.ts";

/** A busy host must not cause a failover. */
const SETTINGS = "[lease]\nttl_ms = 60000\n";

/** The oracle itself decides when a command has waited in vain. */
const TIMEOUTS = ["--timeout=900", "--request-timeout=900"];

const socketOf = ({ directory }: Rig): string => `${directory}/api.sock`;

/** The path of the member's socket changes with each boot. */
function linkSocket(rig: Rig): void {
  rmSync(socketOf(rig), { force: true });
  symlinkSync(`/proc/${initPid(rig.machines[0]!.directory)}/root${LOCAL_SOCKET}`, socketOf(rig));
}

async function bootstrap(rig: Rig, release: string): Promise<Cluster> {
  const file = `${rig.directory}/cluster.toml`;
  const text = clusterFile(rig, {}, SETTINGS);
  writeFileSync(file, text.replace(/(?<=member = true.*)member = true/gs, "member = false"));

  const program = join(release, "bin/flotillactl");
  const environment = { XDG_CONFIG_HOME: rig.directory };
  const { exitCode, stderr } = await start(program, ["bootstrap", file, "--yes"], environment, LIMIT_MS);
  if (exitCode !== 0) {
    throw new Error(`bootstrap failed:\n${stderr}`);
  }

  linkSocket(rig);

  const socket = socketOf(rig);
  const client = createClient({ endpoint: { kind: "unix", path: socket }, clock: systemClock });
  return { rig, client, socket, flotillactl: await loadFlotillactl(rig.directory, socket, release) };
}

async function expect({ flotillactl }: Cluster, ...args: string[]): Promise<void> {
  const { isSuccess, output } = await flotillactl(...args);
  if (!isSuccess) {
    throw new Error(`flotillactl ${args.join(" ")} failed:\n${output}`);
  }
}

function argumentsOf({ storage }: Rig, project: Project, step: Step): string[] {
  const { verb, words } = parseStep(step);
  const directory = `${storage.directory}/${directoryOf(project)}`;

  switch (verb) {
    case "up":
    case "change":
    case "scale":
      return ["apply", directory];
    case "repair":
      return ["apply", directory, "--repair"];
    case "move":
      return [verb, project.name, ...words];
    default:
      return [verb, [project.name, ...words].join("-")];
  }
}

async function disturbMachine(cluster: Cluster, step: Step): Promise<Result> {
  const { rig, client, flotillactl } = cluster;
  const { verb, words } = parseStep(step);

  if (verb === "drain") {
    const result = await flotillactl("machine", "drain", ...words, ...TIMEOUTS);

    // The progress of a drain names the units of all projects.
    return result.isSuccess ? NOTHING : result;
  }

  if (verb === "power-cut") {
    await expect(cluster, "machine", "undrain", "m3");
    const result = await cutPower(cluster, words[0]!);
    return result.isSuccess ? NOTHING : result;
  }

  await reboot(rig.machines[0]!);
  linkSocket(rig);

  await waitUntil(LIMIT_MS, "the member is back", () =>
    client.machines().then(
      ({ machines }) => machines.every(({ status }) => status === "ready"),
      () => false,
    ),
  );

  return NOTHING;
}

function stateOf(unit: UnitView, probes: readonly Probe[]): State {
  const { name, compose, desired, endpoints = [], pending, movingTo, trial, health, observed } = unit;
  const project = compose?.project ?? "";
  const hasProcess = probes.some((probe) => probe.project === project && probe.service === compose?.service);

  const isChanging = observed.some(
    ({ active, start = "done", stop, isCrashing }) =>
      !["active", "inactive", "failed"].includes(active) || start !== "done" || stop === "due" || isCrashing,
  );

  // The leader takes a moment to start a unit after a boot, and to find that an exited server has not completed.
  const isUndecided = ({ active, sub }: Observed): boolean =>
    desired === "launched" && (active === "inactive" || (sub === "exited" && endpoints.length > 0));

  const isUnnoticed = hasProcess
    ? (health !== null && health.status !== "healthy") || !observed.some(({ sub }) => sub === "running")
    : observed.some((on) => on.sub === "running" || isUndecided(on));

  return {
    project,
    text: [name, ...observed.map(({ machine, sub }) => `${sub} on ${machine.name}`), health?.status ?? []]
      .flat()
      .join(", "),
    isBusy: pending !== null || movingTo !== null || trial === true || isChanging || isUnnoticed,
  };
}

/** Warnings may surround the document. */
async function askForJson<T>({ flotillactl }: Cluster, ...args: string[]): Promise<[T, isSuccess: boolean]> {
  const { isSuccess, output } = await flotillactl(...args, "--json");
  const [json] = /^(\[\]|[[{]$.*^[\]}])$/ms.exec(output) ?? [];
  if (json === undefined) {
    throw new Error(`flotillactl ${args.join(" ")} printed no JSON:\n${output}`);
  }

  return [JSON.parse(json), isSuccess];
}

/** The checks cover the whole cluster, so a failure counts for the projects that it names. */
async function readClaims(cluster: Cluster): Promise<(project: Project) => Claims> {
  const [{ units }, [ps], [listed], [status, isHealthy], [ready, isReady]] = await Promise.all([
    cluster.client.units(),
    askForJson<{ unit: string; state: string }[]>(cluster, "ps"),
    askForJson<{ unit: string; sub: string }[]>(cluster, "list-units"),
    askForJson<ClusterStatus>(cluster, "cluster", "status", "--check"),
    askForJson<ReadyAnswer>(cluster, "ready"),
  ]);

  const checkProblems = isHealthy ? [] : status.findings.filter(affectsHealth);
  const readyProblems = isReady ? [] : ready.problems.filter(({ severity }) => severity === "critical");

  return (project) => {
    const isOwn = ({ unit = "" }: { unit?: string | undefined }): boolean =>
      unit.split(/[-.]/)[0] === project.name;

    const servicesAmong = (rows: readonly { unit: string }[]): string[] =>
      project.services
        .map(({ name }) => name)
        .filter((name) => rows.some(({ unit }) => unit === `${project.name}-${name}.service`));

    return {
      launched: servicesAmong(
        units.filter(({ desired }) => desired === "launched").map(({ name }) => ({ unit: name })),
      ),
      runningInPs: servicesAmong(ps.filter(({ state }) => state === "running")),
      runningInListUnits: servicesAmong(listed.filter(({ sub }) => sub === "running")),
      checkProblems: checkProblems.filter(isOwn).map(describeProblem),
      readyProblems: [
        ...readyProblems.filter(isOwn).map(describeProblem),
        ...(isReady ? [] : ready.failing.filter(isOwn).map(({ problem }) => problem)),
      ],
    };
  };
}

/** Without a commit, it uses the build of the working tree. */
export async function openFlotilla(rig: Rig, commit: string | undefined): Promise<Side> {
  // `apply` looks for the image in both engines of this host. It must reach neither the user's storage nor a daemon.
  useOwnPodmanStorage(rig);
  process.env["DOCKER_HOST"] = `unix://${rig.directory}/no-docker.sock`;
  delete process.env["DOCKER_CONTEXT"];
  execFileSync("podman", ["import", "--quiet", `${rig.storage.directory}/${await packImage(rig)}`, IMAGE]);

  const release = commit === undefined ? checkout : buildCommit(commit, `${rig.directory}/release`);
  const cluster = await bootstrap(rig, release);
  const { client, flotillactl } = cluster;

  if (rig.machines.length > 1) {
    await expect(cluster, "machine", "drain", "m1");
    await expect(cluster, "machine", "drain", "m3");
  }

  let undrain: Promise<void> | undefined;

  return {
    name: "Flotilla",
    rig,
    command: async (project, step) => {
      if (parseStep(step).verb === "move") {
        undrain ??= expect(cluster, "machine", "undrain", "m3");
        await undrain;
      }

      return flotillactl(...argumentsOf(rig, project, step), ...TIMEOUTS);
    },
    stopContainer: ({ machine, project, service }) =>
      resultOf(machine.exec("podman", "stop", `${project}-${service}`)),
    disturbMachine: (step) => disturbMachine(cluster, step),
    readStates: async (probes) =>
      (await client.units()).units
        .filter(({ isTemplate }) => !isTemplate)
        .map((unit) => stateOf(unit, probes)),
    readClaims: () => readClaims(cluster),
    remove: ({ name }) => flotillactl("destroy", name, "--timeout=60"),
  };
}
