// `flotillactl uninstall` removes Flotilla from all machines, and can leave their services running under plain systemd.
// No service may end up running twice, so each phase ends on every machine before the next begins. An interrupted run
// can be repeated. Start at `uninstall`.

import type { Client } from "../api/client/client.ts";
import { fleetSocket, LOCAL_SOCKET } from "../api/client/endpoint.ts";
import type { UnitView } from "../api/contract/unit.ts";
import { refuseIfAnswering } from "../core/absence/workstation.ts";
import { formats } from "../core/format.ts";
import { artifactDirectory } from "../core/lease/paths.ts";
import { runScript } from "../core/machine/script.ts";
import { keepingScript } from "../features/adoption/scripts/hooks.ts";
import { isDerived } from "../features/datasets/options/data.ts";
import { isUnderWay } from "../features/rollouts/state/rollouts.ts";
import { copiesDirectory } from "../features/sync-volumes/scripts.ts";
import {
  findImages,
  type Image,
  imagesOn,
  reportImages,
  stopPrimaries,
} from "../features/sync-volumes/setup/images.ts";
import { describeError, FlotillaError } from "../util/error.ts";
import { shellScript, withDurableWrites } from "../util/shell-script.ts";
import { clientOf, ensureCredentials } from "./authority.ts";
import { withLogins } from "./login.ts";
import { configuration, dataDirectory, releaseEntries, releases, unitFile } from "./member-files.ts";
import { runShell } from "./operations.ts";
import { isForeign } from "./plan.ts";
import { membersWithData, readNewestState } from "./rescue.ts";
import { forEachMachine, type Run, waitFor } from "./run.ts";
import { carryOut, type Plan } from "./step.ts";
import { machineSteps, networkSteps, softwareSteps } from "./steps.ts";
import { inspectMachines, type TargetMachine } from "./survey.ts";

/** `launched` units are enabled. A `primary` is also enabled, and runs without its standbys. */
export type KeptUnit = `${"loaded" | "launched" | "primary"}:${string}`;

/** The units that stay on each machine, by its id. @throws FlotillaError `uninstall-refused` */
function keptUnits(all: readonly UnitView[]): Record<string, KeptUnit[]> {
  const units = all.filter(({ name, isDestroyed }) => !isDestroyed && !isDerived(name));
  const obstacles = units.flatMap((unit) => obstacleOf(unit) ?? []);
  if (obstacles.length > 0) {
    throw new FlotillaError(
      "uninstall-refused",
      `the services cannot be kept: ${[...new Set(obstacles)].join("; ")}`,
      {
        hint: "nothing was changed; wait until they run, or unload them",
      },
    );
  }

  const kept: Record<string, KeptUnit[]> = {};
  for (const { name, desired, replication, runsOnce, observed } of units) {
    if (replication && replication.role !== "primary") continue;
    const mode = replication ? "primary" : desired === "launched" && !runsOnce ? "launched" : "loaded";
    for (const { machine } of observed) (kept[machine.id] ??= []).push(`${mode}:${name}`);
  }

  // A socket may start instances of a template.
  const templates = units
    .filter(({ isTemplate }) => isTemplate)
    .map(({ name }): KeptUnit => `loaded:${name}`);
  return Object.fromEntries(Object.entries(kept).map(([machine, own]) => [machine, [...own, ...templates]]));
}

function obstacleOf(unit: UnitView): string | undefined {
  const { name, replication, text = "" } = unit;
  if (unit.desired !== "launched") return undefined;
  if (replication && !/^PrimaryHook=postgresql$/m.test(text)) {
    return `${replication.template} cannot run without its PrimaryHook=`;
  }

  if (replication?.noPrimary) return `${replication.template} has no primary`;
  if (unit.movingTo || unit.trial) return `${name} is changing`;

  const isPlaced = unit.isGlobal || unit.observed.some(({ active }) => active !== "unknown");
  return isPlaced ? undefined : `${name} is not on any reachable machine`;
}

type Kept = Readonly<Record<string, readonly KeptUnit[]>>;

/** In the state directory. A second run reads it, because by then no member is left to ask. */
const keptFile = "kept-units.json";

/** Likewise, because by then some machines have set their copies aside. */
const imagesFile = "kept-images.json";

/** Long enough for every service to stop in order after the members have gone. */
const MAINTENANCE_MS = 3_600_000;

const script = (): string =>
  keepingScript() +
  shellScript("bootstrap/scripts/uninstall.sh", {
    ...{
      ARTIFACT_DIRECTORY: artifactDirectory,
      UNIT_FILE: unitFile,
      RELEASES: releases,
      RELEASE_ENTRIES: releaseEntries,
      CONFIGURATION: configuration,
      DATA_DIRECTORY: dataDirectory,
    },
    ...{ FLEET_SOCKET: fleetSocket, LOCAL_SOCKET, COPIES_DIRECTORY: copiesDirectory },
  });

/**
 * Removes Flotilla from the machines of cluster.toml. Every phase ends on all machines before the next begins, so that no service is
 * enabled anywhere while a member could still start it elsewhere. Returns whether it is complete; failures are in the report.
 */
export async function uninstall(run: Run, isKeeping: boolean): Promise<boolean> {
  const { state } = run;
  if (state.founding() === "none") {
    throw new FlotillaError("state-invalid", "the directory has no cluster", {
      at: state.path,
      hint: "pass the cluster's --state-dir; if the directory is lost, first run flotillactl bootstrap --recover",
    });
  }

  return withLogins(run, async (logins) => uninstallFrom(run, await inspectMachines(run, logins), isKeeping));
}

async function uninstallFrom(
  run: Run,
  targets: readonly TargetMachine[],
  isKeeping: boolean,
): Promise<boolean> {
  const { state, report, file } = run;

  const runPhase = async (
    verb: string,
    argumentsOf: (target: TargetMachine) => readonly string[] = () => [],
  ): Promise<boolean> => {
    await forEachMachine(run, targets, (target) => {
      const words = [
        "bash",
        "-c",
        script(),
        "flotilla-uninstall",
        verb,
        state.cluster,
        ...argumentsOf(target),
      ];
      return runShell(target.connection, 'exec "$@"', words, { limitMs: MAINTENANCE_MS });
    });
    return report.failures.length === 0;
  };

  for (const { machine, survey } of targets) {
    if (isForeign({ name: machine.name, survey }, state.cluster)) {
      report.fail(machine.name, { message: "the machine is a member of another cluster" });
    }
  }

  if (!(await runPhase("check")))
    throw refused("every machine must be reachable, and belong to this cluster");

  const client = await findCluster(run, targets);
  if (!client) {
    await expectUnlistedAbsent(run, targets);
  }

  const kept = await planKept(run, client, isKeeping);
  for (const target of targets) {
    report.changed(target.machine.name, describe(target, kept[target.facts.machineId] ?? []));
  }

  const undoSteps = await planUndoing(run, targets);
  if (report.failures.length > 0) return false;

  const readImages = async (): Promise<Image[]> => {
    const saved = !client && state.read(imagesFile);
    return saved ? JSON.parse(saved) : findImages(run, targets);
  };

  if (run.isDry) {
    reportImages(run, targets, await readImages());
    await undoSteps();
    return false;
  }

  if (!(await run.confirm(`Uninstall the cluster ${file.name}`))) {
    throw new FlotillaError("not-confirmed", "nothing was changed", {
      hint: "confirm at the prompt, or use --yes",
    });
  }

  state.write(keptFile, JSON.stringify(kept));
  if (client) {
    state.write(imagesFile, "");
    await suspendFailover(run, client);
  }

  run.progress("stopping the members");
  if (!(await runPhase("stop-member"))) return false;

  const images = await readImages();
  if (report.failures.length > 0) return false;

  state.write(imagesFile, JSON.stringify(images));
  reportImages(run, targets, images);

  const stagedOn = (target: TargetMachine): string[] => [
    ...imagesOn(target, images).flatMap(({ name, id, isCurrent }) =>
      isCurrent ? `image:${name}.${id}` : [],
    ),
    ...(kept[target.facts.machineId] ?? []),
  ];

  if (Object.keys(kept).length > 0 && !(await runPhase("stage", stagedOn))) return false;

  if (images.length > 0 && (await runPhase("stop-units"))) await stopPrimaries(run, targets, images);
  if (report.failures.length > 0) return false;

  run.progress("removing Flotilla");
  if (!(await runPhase("remove"))) return false;

  await undoSteps();
  if (report.failures.length > 0) return false;

  await removeKeys(run, targets);
  return report.failures.length === 0;
}

/** Plans what the steps of bootstrap undo. Returns the function that carries these plans out. */
async function planUndoing(run: Run, targets: readonly TargetMachine[]): Promise<() => Promise<void>> {
  const plans: Plan[] = [];
  for (const { remove } of [...networkSteps, ...softwareSteps, ...machineSteps].reverse()) {
    if (remove) plans.push(await remove(run, targets));
  }

  return async () => {
    for (const plan of plans) await carryOut(run, plan);
  };
}

async function removeKeys(run: Run, targets: readonly TargetMachine[]): Promise<void> {
  await forEachMachine(run, targets, async ({ connection }) => {
    const text = withDurableWrites(shellScript("bootstrap/scripts/remove-keys.sh"));
    const { exitCode, stderr } = await runScript(connection, {
      shell: "sh",
      text,
      args: [run.file.name],
      asUser: true,
    });
    if (exitCode !== 0) throw new FlotillaError("step-failed", `cannot update authorized_keys: ${stderr}`);
  });
}

const refused = (why: string, hint?: string): FlotillaError =>
  new FlotillaError("uninstall-refused", `nothing was changed: ${why}`, { hint });

/** Undefined: no member answers. */
async function findCluster(run: Run, targets: readonly TargetMachine[]): Promise<Client | undefined> {
  const [first, ...others] = targets.filter(({ survey }) => survey.isActive).map(({ machine }) => machine);
  if (!first) return undefined;

  const credentials = await ensureCredentials(
    run.state,
    run.file,
    { rotated: new Set(), blank: new Set() },
    new Date(),
  );

  const client = clientOf(run, credentials, first, others);
  const machines = await client.machines().catch((error) => {
    run.signal.throwIfAborted();
    run.report.warn("cluster", { message: `the cluster does not answer: ${describeError(error)}` });
  });
  if (!machines) return undefined;

  const unlisted = machines.machines.filter(({ id }) => !targets.some(({ facts }) => facts.machineId === id));
  if (unlisted.length === 0) return client;

  throw refused(
    `the cluster file does not list ${unlisted.map(({ name, address }) => name ?? address).join(", ")}`,
    "add these machines to the file, or remove them with flotillactl machine remove",
  );
}

/** Without a quorum, only the members' logs know the machines that the file omits. Their services may run without end. */
async function expectUnlistedAbsent(run: Run, targets: readonly TargetMachine[]): Promise<void> {
  const members = membersWithData(run, targets);

  // An earlier run has passed this check, and may have removed the program that reads the log.
  if (members.length === 0 || run.state.read(keptFile) !== undefined) {
    return;
  }

  const backup = await readNewestState(members).catch((error: unknown) => {
    run.signal.throwIfAborted();
    const message = `cannot check whether the cluster file lists every machine: ${describeError(error)}`;
    run.report.warn("cluster", { message });
  });

  const unlisted = [...(backup?.state.machines.values() ?? [])].filter(
    ({ id }) => !targets.some(({ facts }) => facts.machineId === id),
  );

  const risk = "it would keep running the cluster's services unless the cluster file lists it";
  await refuseIfAnswering(run.workstation, unlisted, risk);

  for (const { name, address } of unlisted) {
    run.report.warn("cluster", {
      message: `${name ?? address} is not in the cluster file, and keeps Flotilla and its services`,
      hint: "make sure that it stays powered off before you start these services elsewhere",
    });
  }
}

async function planKept(
  { state, report, file }: Run,
  client: Client | undefined,
  isKeeping: boolean,
): Promise<Kept> {
  const saved = state.read(keptFile);
  if (!client && saved !== undefined) return JSON.parse(saved);
  if (!isKeeping) return {};
  if (!client) {
    throw refused("--keep-services requires a running cluster", "start it with flotillactl bootstrap");
  }

  if ((await client.call("GET /v1/version")).formats.inForce < formats.max) {
    throw refused(
      "--keep-services requires this version on every member",
      "upgrade the cluster with flotillactl bootstrap",
    );
  }

  const rollout = (await client.call("GET /v1/rollouts")).rollouts.find(({ status }) =>
    isUnderWay({ phase: status }),
  );
  if (rollout) {
    throw refused(
      `the rollout of ${rollout.name} is in progress`,
      "wait with flotillactl rollout status --wait",
    );
  }

  const { units } = await client.units({ text: true });
  for (const { name, text = "", desired, replication } of units) {
    if (desired === "launched" && !replication && /^Data(Backup|Standby)=/m.test(text)) {
      report.warn("cluster", {
        message: `${name} will no longer be backed up or replicated`,
        hint: /archive_mode=on/.test(text)
          ? "turn archive_mode off in its unit file, because nothing removes archived WAL"
          : undefined,
      });
    }
  }

  for (const { replication } of units) {
    if (replication) {
      report.warn("cluster", {
        message: `${replication.template} will run as a single server, without backups`,
      });
    }
  }

  if (file.dns) {
    report.warn("cluster", { message: "the names of the cluster's DNS zone will no longer resolve" });
  }

  return keptUnits(units);
}

function describe({ survey }: TargetMachine, kept: readonly KeptUnit[]): string {
  const enabled = kept.filter((unit) => !unit.startsWith("loaded:")).map((unit) => unit.replace(/^\w+:/, ""));
  const member = survey.identity ? `, flotillad (its state stays in ${dataDirectory}.uninstalled-*)` : "";
  return `${enabled.length > 0 ? `enable ${enabled.join(", ")}` : "stop all units"}; remove the guards${member} and the members' keys`;
}

/** Without this, the end of the members would fence the exclusive services instead of stopping them in order. */
async function suspendFailover(run: Run, client: Client): Promise<void> {
  await client.call("POST /v1/maintenance", { body: { durationMs: MAINTENANCE_MS } });

  const limit = {
    ms: 30_000,
    message: "not every machine has confirmed maintenance mode",
    hint: "see flotillactl maintenance status",
  };

  await waitFor(
    run,
    limit,
    async () =>
      (await client.call("GET /v1/maintenance")).machines.every(({ isHolding }) => isHolding) || undefined,
  );
}
