// The part of bootstrap that needs no running cluster, and so runs on all machines at once. It installs packages,
// pools, files, releases and SSH keys. plan.ts decides which steps a machine needs, and run-steps.ts has the single
// steps.

import type { Client } from "../api/client/client.ts";
import type { MachineView } from "../api/contract/machine.ts";
import { sudoFiles } from "../core/machine/files/files.ts";
import { runAsRoot } from "../core/machine/ssh/exec.ts";
import { poolDirectory } from "../features/datasets/options/data.ts";
import { describeError, FlotillaError } from "../util/error.ts";
import { valuesOfKey } from "../util/key-lines.ts";
import { shellScript } from "../util/shell-script.ts";
import { POOL_BYTES_MIN, type PoolSettings } from "./cluster-file.ts";
import { keyComment } from "./member-files.ts";
import type { Assembling } from "./membership.ts";
import type { NodeInstaller } from "./node/installer.ts";
import { isForRestart, type Preparation, sshKeysOf } from "./plan.ts";
import { judgePodman } from "./podman.ts";
import type { Release } from "./release.ts";
import { epelHint, judgeRestic } from "./restic.ts";
import { forEachMachine, type Run, withoutFailed } from "./run.ts";
import {
  authorizeKeys,
  controlService,
  dropFormerSshKey,
  makeSshKey,
  runStep,
  switchRelease,
  takeSshKey,
  unpack,
} from "./run-steps.ts";
import type { Site } from "./survey.ts";
import { readUserIds, warnOfDifferingUids } from "./user-ids.ts";

const INSTALL_MS = 30 * 60_000;

const versionChecks = { "restic version": judgeRestic, "podman --version": judgePodman };

/** Installs the packages of cluster.toml that a machine lacks. Their services are left disabled. */
export async function installPackages(run: Run, sites: readonly Site[]): Promise<void> {
  const users = await forEachMachine(run, sites, async (site) => {
    const before = await readUserIds(site.connection);
    await installMissing(run, site, [...new Set([...run.file.packages, ...site.machine.packages])]);

    for (const [command, judge] of Object.entries(versionChecks)) {
      const outdated = judge((await runAsRoot(site.connection, ["sh", "-c", command])).stdout);
      if (outdated) run.report.warn(site.machine.name, outdated);
    }

    return { name: site.machine.name, before, after: await readUserIds(site.connection) };
  });

  warnOfDifferingUids(run.report, users);
}

/** Rejects with "packages-failed". */
export async function installMissing(
  run: Run,
  { machine, connection }: Site,
  wanted: readonly string[],
): Promise<void> {
  if (wanted.length === 0) return;

  const script = shellScript("bootstrap/scripts/packages.sh", {
    POLICY_FILE: "/usr/sbin/policy-rc.d",
    PENDING_FILE: "/var/lib/flotilla-installing",
    LOCK_WAIT_S: 300,
  });

  const call = async (verb: string, packages: readonly string[]): Promise<string[]> => {
    const output = await runStep(connection, script, [verb, ...packages], { limitMs: INSTALL_MS }).catch(
      (cause) => {
        const hint = describeError(cause).includes("Could not get lock")
          ? "another program is installing packages; run bootstrap again when it has finished"
          : /(find a match|match for argument):.* restic/.test(describeError(cause))
            ? epelHint
            : "check the names under packages in cluster.toml, and the machine's package sources";

        throw new FlotillaError("packages-failed", `cannot install ${packages.join(", ")}`, { cause, hint });
      },
    );

    return output.split("\n").filter(Boolean);
  };

  const missing = await call("missing", wanted);
  if (missing.length === 0) return;

  const what = `install the packages ${missing.join(", ")}`;
  run.progress(`${machine.name}: ${what}`);

  const disabled = run.isDry ? [] : await call("install", missing);
  run.report.changed(
    machine.name,
    `${what}${disabled.length > 0 ? ` (left disabled: ${disabled.join(", ")})` : ""}`,
  );
}

/** Enough to read several gigabytes of a slow disk. */
const POOL_LIMIT_MS = 15 * 60_000;

type Output = (key: "change" | "warning" | "refused" | "hint" | "lacks") => string[];

/** Creates, mounts and enlarges the pools of cluster.toml. A pool is never removed, replaced or made smaller. */
export async function preparePools(run: Run, sites: readonly Site[]): Promise<void> {
  const { report } = run;
  const able = withoutFailed(run, sites).filter(({ machine }) => !machine.isWitness);
  await forEachMachine(run, able, async (site) => {
    const { name, pool = run.file.pool } = site.machine;
    let output = await runPoolScript(site, "plan", pool);
    await installMissing(run, site, output("lacks"));

    if (!run.isDry && output("change").length + output("lacks").length > 0) {
      run.progress(`${name}: prepare the pool`);
      output = await runPoolScript(site, "apply", pool);
    }

    for (const what of output("change")) report.changed(name, what);
    for (const message of output("warning")) report.warn(name, { message, hint: output("hint")[0] });
  });
}

/** Rejects with "pool-refused" if the setting does not fit the machine, and with "pool-failed" if a step fails. */
async function runPoolScript(
  { connection }: Site,
  verb: "plan" | "apply",
  pool: PoolSettings | undefined,
): Promise<Output> {
  const script = shellScript("bootstrap/scripts/pool.sh", {
    POOL_DIRECTORY: poolDirectory,
    SIZE_MIN: POOL_BYTES_MIN,
  });

  const setting = pool ? [pool.kind, pool.kind === "file" ? String(pool.bytes) : pool.path] : [];
  const words = ["bash", "-c", script, "flotilla-pool", verb, ...setting];

  // A machine without a pool needs no bash.
  const launch = pool ? 'exec "$@"' : '! command -v bash >/dev/null || exec "$@"';
  const text = await runStep(connection, launch, words, { limitMs: POOL_LIMIT_MS }).catch((cause) => {
    const hint = "correct the cause and run bootstrap again, which continues where it stopped";
    throw new FlotillaError("pool-failed", "cannot prepare the pool", { cause, hint });
  });

  const output: Output = (key) => valuesOfKey(text, key);
  const [refusal] = output("refused");
  if (refusal) throw new FlotillaError("pool-refused", refusal, { hint: output("hint")[0] });

  return output;
}

/**
 * Runs the steps on all machines at once. SSH keys are made first, because every machine must accept those of all members. On a
 * running member the new release is only unpacked, and the other changes wait for its restart.
 */
export async function prepareMachines(
  run: Run,
  sites: readonly Site[],
  { steps, files }: Pick<Assembling, "steps" | "files">,
  release: Release,
  nodes: NodeInstaller,
): Promise<void> {
  const { file, report } = run;
  const keys = new Map(sites.map(({ machine, survey }) => [machine.name, sshKeysOf(survey)]));

  const stepsOf = (site: Site, isWanted: (step: Preparation) => boolean): Preparation[] =>
    steps.filter((step) => step.on === site.machine.name && isWanted(step));

  const doSteps = async (isWanted: (step: Preparation) => boolean): Promise<void> => {
    const able = withoutFailed(run, sites);
    await forEachMachine(run, able, async (site) => {
      for (const step of stepsOf(site, isWanted)) {
        run.progress(`${step.on}: ${step.what}`);
        await doStep(site, step);
        if (!isForRestart(step, site.survey)) report.changed(step.on, step.what);
      }
    });
  };

  const doStep = async (site: Site, step: Preparation): Promise<void> => {
    const { connection, machine, survey } = site;
    switch (step.kind) {
      case "make-ssh-key":
        keys.get(step.on)?.push(await makeSshKey(connection, keyComment(file.name, step.on), step.isNext));
        return;
      case "take-ssh-key":
        return isForRestart(step, survey) ? undefined : takeSshKey(connection);
      case "install-node":
        return nodes.install(site, step.node);
      case "install":
        await unpack(connection, release);
        return isForRestart(step, survey) ? undefined : switchRelease(connection, release.name);
      case "write": {
        if (isForRestart(step, survey)) return;
        const wanted = files.get(machine.name) ?? [];
        return sudoFiles(connection).write(wanted.filter(({ path }) => step.paths.includes(path)));
      }
      case "authorize":
        return authorizeKeys(
          connection,
          step.members.flatMap((member) =>
            (keys.get(member) ?? []).map((key) => ({ key, comment: keyComment(file.name, member) })),
          ),
        );
      case "enable":
        return controlService(connection, "enable");
      default:
        throw new FlotillaError("internal", `unknown step ${JSON.stringify(step satisfies never)}`);
    }
  };

  await doSteps(({ kind }) => kind === "make-ssh-key");
  await doSteps(({ kind }) => kind !== "make-ssh-key");
}

/**
 * Ends the rotation of SSH keys. Once every machine has accepted the leader's new key, members and machines remove the former keys.
 * Until then both are valid, and the missing machines are reported.
 */
export async function retireSshKeys(
  run: Run,
  client: Client,
  sites: readonly Site[],
  machines: readonly MachineView[],
  steps: readonly Preparation[],
): Promise<void> {
  const { file, report } = run;

  const took = ({ machine }: Site) =>
    steps.some(({ on, kind }) => on === machine.name && kind === "take-ssh-key");

  const withFormerKey = sites.filter((site) => site.survey.formerSshKey !== undefined || took(site));
  if (withFormerKey.length === 0) return;

  const refusing = await machinesRefusing(client, sites, machines);
  const failed = file.machines.map(({ name }) => name).filter((name) => report.hasFailed(name));
  const waiting = [...new Set([...failed, ...refusing])];

  if (waiting.length > 0) {
    report.warn("cluster", {
      message: `the old SSH keys remain valid, because ${waiting.join(", ")} may not accept the new keys yet`,
      hint: "run bootstrap again when these machines are reachable; on machines not listed in cluster.toml, add the members' keys manually",
    });
    return;
  }

  const keys = await forEachMachine(run, withFormerKey, async ({ connection, machine }) => ({
    key: await dropFormerSshKey(connection),
    comment: keyComment(file.name, machine.name),
  }));
  await forEachMachine(run, sites, ({ connection }) => authorizeKeys(connection, keys));
  for (const { machine } of withFormerKey) report.changed(machine.name, "remove the old SSH key");
}

/** Machines that do not accept the leader's present key, or that this run has not visited. */
async function machinesRefusing(
  client: Client,
  sites: readonly Site[],
  machines: readonly MachineView[],
): Promise<string[]> {
  const refusals = machines.map(async ({ id, address, port, user }) => {
    const site = sites.find(({ facts }) => facts.machineId === id);
    const answer = await client
      .call("POST /v1/machines/probe", { body: { address, port, user } })
      .catch(() => undefined);
    return site && answer?.machineId === id ? [] : [site?.machine.name ?? address];
  });

  return (await Promise.all(refusals)).flat();
}
