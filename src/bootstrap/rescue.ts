// `bootstrap --rescue` continues a cluster that has lost its quorum for good. It restores the surviving members' state into a
// cluster with a new ID and the same CA, so the lease rules for a restore apply (lease.md, rule 9).

import { hostname, userInfo } from "node:os";
import { z } from "zod";
import type { Client } from "../api/client/client.ts";
import { refuseIfAnswering, type SoughtMachine } from "../core/absence/workstation.ts";
import { type Backup, decodeBackup, encodeBackup } from "../core/cluster/snapshot-file.ts";
import { retireScript } from "../core/lease/retire.ts";
import { runScript } from "../core/machine/script.ts";
import { describeError, FlotillaError, hasCode } from "../util/error.ts";
import { shellScript } from "../util/shell-script.ts";
import { clientOf, ensureCredentials } from "./authority.ts";
import { reportRecords } from "./dns-records.ts";
import { dataDirectory, releases } from "./member-files.ts";
import { expectUnusedAddresses, keepRescuedPeers } from "./mesh/mesh.ts";
import { controlService, forgetMemberKeys, setDataAside } from "./operations.ts";
import { sshKeysOf } from "./plan.ts";
import { forEachMachine, type Run, waitFor, withoutFailed } from "./run.ts";
import type { TargetMachine } from "./survey.ts";

/** In the state directory, from the operator's consent to the end of the rescue. Any run of bootstrap continues from it. */
const RECORD = "rescue.json";

/** In the state directory: the IDs of the clusters that completed rescues have replaced, one on each line. */
const FORMER_CLUSTERS = "former-clusters";
const EVIDENCE_LASTS_MS = 2_000;

const recordSchema = z.object({
  snapshot: z.string(),
  lost: z.array(z.string()),
  /** The new cluster counts the lost machines as dead. Completing the rescue is then the way to stop one that answers. */
  isConfirmed: z.boolean().optional(),
});

function readRecord({ state }: Run): z.infer<typeof recordSchema> | undefined {
  const text = state.read(RECORD);
  return text === undefined ? undefined : recordSchema.parse(JSON.parse(text));
}

export const hasRescueBegun = (run: Run): boolean => run.state.read(RECORD) !== undefined;

export const isRescue = (run: Run): boolean => run.isRescuing || hasRescueBegun(run);

/** Retires the old cluster's members. Returns the state for the new cluster, unless that is founded already or the run is dry. */
export async function beginRescue(run: Run, targets: readonly TargetMachine[]): Promise<Backup | undefined> {
  const { state, report, file } = run;
  const absent = file.machines.filter((machine) => !targets.some((target) => target.machine === machine));
  if (absent.length > 0) {
    throw refused(
      `${listNames(absent)} could not be inspected`,
      "delete the lost machines from cluster.toml; all others must be reachable",
    );
  }

  const interrupted = readRecord(run);
  if (interrupted) {
    // The lost machines may have returned since.
    const { machines } = decodeBackup(interrupted.snapshot, RECORD).state;
    const lost = interrupted.isConfirmed ? [] : interrupted.lost.flatMap((id) => machines.get(id) ?? []);
    await expectSilence(run, targets, lost).catch((error: unknown) => {
      if (!hasCode(error, "rescue-refused")) {
        throw error;
      }

      throw new FlotillaError(error.code, error.message, {
        hint: `the rescue has begun, and cannot be undone: power off ${listNames(lost)}, and run bootstrap again without them in cluster.toml; they can rejoin afterwards`,
      });
    });

    report.changed("cluster", "continue the interrupted rescue");
  } else {
    await recordRescue(run, targets);
  }

  const record = readRecord(run);
  if (!record || run.isDry) return undefined;

  const backup = decodeBackup(record.snapshot, RECORD);
  const former = backup.state.cluster;
  if (state.cluster === former) state.renewClusterId();

  for (const target of targets) {
    if (target.survey.identity?.cluster === former) await setLogAside(run, target, former);
  }

  return membersWithData(run, targets).length > 0 ? undefined : backup;
}

async function setLogAside(
  { report }: Run,
  { connection, machine }: TargetMachine,
  former: string,
): Promise<void> {
  const aside = await setDataAside(connection, `rescued-${former.slice(0, 8)}`);
  report.changed(machine.name, `move the old cluster's log to ${aside}`);
}

/** Prepares the listed machines whose members a rescue has removed, so that they can join as new ones. Returns the machines to go on with. */
export async function resetReturned(
  run: Run,
  targets: readonly TargetMachine[],
  inspect: () => Promise<readonly TargetMachine[]>,
): Promise<readonly TargetMachine[]> {
  const formerClusters = run.state.read(FORMER_CLUSTERS)?.split("\n") ?? [];
  const returned = targets.flatMap((target) => {
    const former = target.survey.identity?.cluster;
    return former && formerClusters.includes(former) ? [{ ...target, former }] : [];
  });
  if (returned.length === 0) return targets;

  await forEachMachine(run, returned, async (target) => {
    const { connection, machine, former } = target;
    if (!run.isDry) {
      await runScript(connection, {
        shell: "bash",
        text: retireScript(),
        args: [former, run.state.cluster],
        limitMs: 120_000,
        failure: { code: "step-failed" },
      });

      await forgetMemberKeys(connection);
      await setLogAside(run, target, former);
    }

    run.report.changed(
      machine.name,
      "retire the member that the rescue removed, so that the machine can rejoin",
    );
  });

  if (run.isDry)
    return targets.filter(({ machine }) => !returned.some((target) => target.machine === machine));
  return withoutFailed(run, await inspect());
}

export const membersWithData = ({ state }: Run, targets: readonly TargetMachine[]): TargetMachine[] =>
  targets.filter(({ survey }) => survey.identity?.cluster === state.cluster && survey.logBytes > 0);

/** Checks that a rescue is needed and safe. Nothing is changed before the operator has agreed. */
async function recordRescue(run: Run, targets: readonly TargetMachine[]): Promise<void> {
  const survivors = membersWithData(run, targets);
  if (survivors.length === 0) {
    throw refused(
      "no listed machine has the log of this cluster",
      "check cluster.toml and --state-dir; if all members are lost, see docs/guides/disaster-recovery.md",
    );
  }

  await expectNoLeader(run, survivors);
  const newest = await readNewestState(survivors);
  expectUnusedAddresses(run, targets, newest);

  const { machines } = newest.state;
  const lost = [...machines.values()].filter(
    ({ id }) => !targets.some(({ facts }) => facts.machineId === id),
  );
  await expectSilence(run, targets, lost);

  const plan = `rescue the cluster from ${listNames(survivors.map(({ machine }) => machine))}; lost for good: ${listNames(lost) || "no machine"}`;
  if (!run.isDry) {
    if (lost.length > 0) {
      run.report.warn("cluster", {
        message: `${listNames(lost)} must be powered off, not only unreachable; otherwise exclusive units may run twice`,
        hint: "a member that returns retires only if it reaches a survivor; to take it back, list it in cluster.toml again and run bootstrap",
      });
    }

    const askedAtMs = run.clock.now();
    if (!(await run.vouch(`R${plan.slice(1)}`))) {
      throw new FlotillaError("not-confirmed", "nothing was changed", {
        hint: `make sure that the lost machines are powered off; then confirm at the prompt, or run: echo off | ${run.commandLine}`,
      });
    }

    // The quorum, or a lost machine, may have returned during the prompt.
    await expectNoLeader(run, survivors);

    if (run.clock.now() - askedAtMs > EVIDENCE_LASTS_MS) {
      await expectSilence(run, targets, lost);
    }

    for (const { connection } of survivors) await controlService(connection, "stop");

    const backup = revokeLostKeys(
      await readNewestState(survivors),
      targets.flatMap(({ survey }) => sshKeysOf(survey)),
    );

    run.state.write(
      RECORD,
      JSON.stringify({ snapshot: encodeBackup(backup), lost: lost.map(({ id }) => id) }),
    );
  }

  run.report.changed("cluster", plan);
}

async function expectNoLeader(run: Run, survivors: readonly TargetMachine[]): Promise<void> {
  const credentials = await ensureCredentials(
    run.state,
    run.file,
    { rotated: new Set(), blank: new Set() },
    new Date(),
  );

  for (const { machine } of survivors.filter(({ survey }) => survey.isActive)) {
    const { leader } = await clientOf(run, credentials, machine)
      .call("GET /v1/version")
      .catch((error) => {
        run.signal.throwIfAborted();
        throw refused(
          `member ${machine.name} does not answer: ${describeError(error)}`,
          `if the quorum is certainly lost, run \`systemctl stop flotillad\` on ${machine.name}`,
        );
      });
    if (leader !== undefined) {
      throw refused(`it has a quorum, and ${leader} is its leader`, "run bootstrap without --rescue");
    }
  }
}

/** The state of the member whose log Raft would prefer. */
export async function readNewestState(survivors: readonly TargetMachine[]): Promise<Backup> {
  const read = async ({ connection, survey, machine }: TargetMachine): Promise<Backup> => {
    const { stdout } = await runScript(connection, {
      shell: "sh",
      text: shellScript("bootstrap/scripts/rescue.sh", { DATA_DIRECTORY: dataDirectory, RELEASES: releases }),
      args: [survey.node ?? "node"],
      limitMs: 300_000,
      outputBytesMax: 2 ** 28,
      failure: { code: "step-failed", message: (stderr) => `cannot read the member's log: ${stderr}` },
    });

    return decodeBackup(stdout, machine.name);
  };

  // A stale log may be the longer one, but the cluster has abandoned its end.
  const current = survivors.filter(({ survey }) => !survey.hasStaleLog);
  return (await Promise.all((current.length > 0 ? current : survivors).map(read))).reduce((a, b) =>
    (b.term - a.term || b.index - a.index) > 0 ? b : a,
  );
}

/** Asks this host and every listed machine. The new leader asks its members too, but only after the old cluster has been given up. */
async function expectSilence(
  run: Run,
  targets: readonly TargetMachine[],
  lost: readonly SoughtMachine[],
): Promise<void> {
  if (lost.length === 0) {
    return;
  }

  run.progress(`looking for ${listNames(lost)}`);

  const [answers] = await Promise.all([
    Promise.all(targets.map((target) => findAnswering(target, lost))),
    refuseIfAnswering(
      run.workstation,
      lost,
      "a rescue could run its services twice and lose their writes",
    ).catch((error: unknown) => {
      throw hasCode(error, "machine-alive") ? refused(error.message, error.hint) : error;
    }),
  ]);

  const alive = [...new Set(answers.flat())];
  if (alive.length > 0) {
    throw refused(
      `${listNames(alive)} would count as lost, but a host answers at ${alive.map(({ address }) => address).join(", ")}`,
      "list a surviving machine in cluster.toml; if a replacement has the address, power it off and add it after the rescue",
    );
  }
}

/** A listed machine is on the cluster's network, so any answer to it counts, even a refusal. */
async function findAnswering(
  { connection }: TargetMachine,
  lost: readonly SoughtMachine[],
): Promise<SoughtMachine[]> {
  const targetOf = ({ address, port }: SoughtMachine): string => `tcp/${address}/${port}`;
  const { stdout } = await runScript(connection, {
    shell: "bash",
    text: shellScript("bootstrap/scripts/connect.sh", { LIMIT_S: 3 }),
    args: lost.map(targetOf),
    failure: { code: "step-failed" },
  });

  const answered = stdout.split("\n").filter((line) => / (open|Connection refused)$/.test(line));
  return lost.filter((machine) => answered.some((line) => line.startsWith(`${targetOf(machine)} `)));
}

/** The CA stays valid, so the keys on the lost disks must not. The survivors announce theirs again, under new IDs. */
function revokeLostKeys(backup: Backup, survivingSshKeys: readonly string[]): Backup {
  const { memberKeys, revokedKeys } = backup.state;
  const lost = [...memberKeys].filter(
    ([, keys]) => !keys.some(({ sshKey }) => survivingSshKeys.includes(sshKey ?? "")),
  );

  return {
    ...backup,
    state: { ...backup.state, memberKeys: new Map(), revokedKeys: new Map([...revokedKeys, ...lost]) },
  };
}

/** Adopts the surviving machines, and removes the lost ones. Does nothing unless a rescue is under way. */
export async function completeRescue(run: Run, client: Client): Promise<void> {
  const record = readRecord(run);
  if (!record) return;

  const { lost, snapshot } = record;
  const { cluster: former, machines } = decodeBackup(snapshot, RECORD).state;
  const removed = lost.flatMap((id) => machines.get(id) ?? []);
  keepRescuedPeers(run, removed);

  const operator = `${process.env["SUDO_USER"] ?? userInfo().username}@${hostname()}`;
  for (const { id, name, address, bootId, status } of (await client.machines()).machines) {
    const path = { id };
    if (lost.includes(id)) {
      if (status === "waiting") {
        await client.call("POST /v1/machines/:id/confirm-dead", { path, body: { bootId, operator } });
      }

      if (status !== "removing") await client.call("DELETE /v1/machines/:id", { path });
      run.report.changed("cluster", `remove the lost machine ${name ?? address}, and revoke its keys`);
    } else if (status === "waiting") {
      await client.call("POST /v1/machines/:id/adopt", { path, body: {} });
      run.report.changed(name ?? address, "adopt the machine");
    }
  }

  run.state.write(RECORD, JSON.stringify({ ...record, isConfirmed: true }));
  run.progress("waiting for the adoption of the surviving machines");

  const limit = {
    ms: 120_000,
    message: "the rescue is incomplete",
    hint: "check `flotillactl list-machines`, then run bootstrap again",
  };

  await waitFor(run, limit, async () => {
    const { machines } = await client.machines();
    return machines.every(({ id, status }) => status !== "waiting" && !lost.includes(id)) || undefined;
  });

  run.state.write(FORMER_CLUSTERS, `${run.state.read(FORMER_CLUSTERS) ?? ""}${former}\n`);
  run.state.remove(RECORD);

  run.report.warn("cluster", {
    message:
      "services of the lost machines start from their last copies; those that would exceed MaxDataLoss= wait for your consent",
    hint: "run `flotillactl cluster status` to see the command for each",
  });

  await reportRecords(run, client, "delete", removed);
}

const listNames = (
  machines: readonly { readonly name?: string | null | undefined; readonly address: string }[],
): string => machines.map(({ name, address }) => name ?? address).join(", ");

const refused = (why: string, hint: string | undefined): FlotillaError =>
  new FlotillaError("rescue-refused", `cannot rescue the cluster: ${why}`, { hint });
