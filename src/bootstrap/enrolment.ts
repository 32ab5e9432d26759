// Enrols the machines of cluster.toml in the running cluster, with their fencing devices, and waits until the leader has
// reached them.

import type { Client } from "../api/client/client.ts";
import type { MachineView } from "../api/contract/machine.ts";
import { nameOfAddress } from "../core/cluster/machine-names.ts";
import { describeDevice } from "../core/lease/fence-device.ts";
import { canFence } from "../core/machine/probes/check.ts";
import { findClusterTraces } from "../core/machine/probes/probe.ts";
import { parseHostKey } from "../core/machine/ssh/host-key.ts";
import { scaleTimeout } from "../core/machine/ssh/lifetime.ts";
import { sleep } from "../util/clock.ts";
import { FlotillaError, hasCode } from "../util/error.ts";
import { isOtherFence, readDevice } from "./cluster-file.ts";
import { reportRecords } from "./dns-records.ts";
import { forEachMachine, type Run, withoutFailed } from "./run.ts";
import { type ClusterPass, listMachines, planForMachines, type Step, task } from "./step.ts";
import type { TargetMachine } from "./survey.ts";
import { clockPpmOf, type MachineProblem } from "./verdict.ts";

export const enrolment: Step<ClusterPass> = {
  async *plan(pass, targets) {
    const { client } = pass;
    const known = await listMachines(pass);
    const todo = planEnrolment(targets, known);
    if (todo.length === 0) return;

    const viewOf = ({ facts }: TargetMachine): MachineView | undefined =>
      known.find(({ id }) => id === facts.machineId);
    const { changes, apply } = await planForMachines(pass, todo, async (target) => [
      task(`enroll the machine (${target.because.join(", ")})`, () => enrol(pass, target, viewOf(target))),
    ]);

    yield {
      changes,
      async apply() {
        await awaitFormerAddresses(pass, targets);
        await apply();

        const added = withoutFailed(pass, todo).flatMap((target) => (viewOf(target) ? [] : target.machine));
        await reportRecords(pass, client, "add", added);
      },
    };
  },
};

async function enrol(
  pass: ClusterPass,
  { machine, hostKey }: TargetMachine,
  view: MachineView | undefined,
): Promise<void> {
  const { client, move } = pass;
  const { name, address, port, user, metadata, clockPpm } = machine;
  const isWitness = machine.isWitness ?? (view?.isWitness ? false : undefined);

  const body = { address, port, user, hostKey, metadata, clockPpm, name, isWitness };
  try {
    await client.call("POST /v1/machines", { body });
  } catch (error) {
    if (!hasCode(error, "machine-id-taken") || !move.machines.includes(machine)) throw error;

    // No lease shows that the former machine has stopped: it has an endless hold, or the host key is another one.
    await move.confirm();
    await client.call("POST /v1/machines", { body: { ...body, hasMoved: true } });
  }
}

/** Finds the machines that the cluster does not know, or knows with other properties, and tells the differences. */
export const planEnrolment = <One extends Pick<TargetMachine, "machine" | "hostKey" | "facts">>(
  targets: readonly One[],
  known: readonly MachineView[],
): (One & { readonly because: readonly string[] })[] =>
  targets
    .map((target) => {
      const view = known.find(({ id }) => id === target.facts.machineId);
      return { ...target, because: view ? differences(target, view) : ["new machine"] };
    })
    .filter(({ because }) => because.length > 0);

function differences(
  { machine, hostKey, facts }: Pick<TargetMachine, "machine" | "hostKey" | "facts">,
  view: MachineView,
): string[] {
  const differs = (what: string, is: string, wanted: string) =>
    is === wanted ? [] : [`${what} changes from ${is || "(none)"} to ${wanted || "(none)"}`];

  return [
    ...differs("address", `${view.address}:${view.port}`, `${machine.address}:${machine.port}`),
    ...differs("user", view.user, machine.user),
    ...differs("name", view.name ?? nameOfAddress(view.address), machine.name),
    ...differs("host key", view.fingerprint, parseHostKey(hostKey).fingerprint),
    ...differs("metadata", formatMetadata(view.metadata), formatMetadata(machine.metadata)),
    ...differs("witness", String(view.isWitness ?? false), String(machine.isWitness ?? false)),
    ...differs("exclusive", String(view.isExclusiveCapable), String(canFence(facts))),
    ...differs("clock drift", `${view.clockRatePpm} ppm`, `${clockPpmOf(machine, facts)} ppm`),
  ];
}

const formatMetadata = (metadata: Readonly<Record<string, string>>): string =>
  Object.keys(metadata)
    .sort()
    .map((key) => `${key}=${metadata[key]}`)
    .join(",");

const readyLimitMs = 60_000;
const releaseLimitMs = 10_000;
const pollMs = 250;

/** A machine can change its address only when its lease at the former one has ended. After a confirmation, silence there is enough. */
async function awaitFormerAddresses(run: ClusterPass, targets: readonly TargetMachine[]): Promise<void> {
  const { client, move } = run;
  let giveUpAtMs = run.clock.now() + scaleTimeout(readyLimitMs, run);

  for (;;) {
    const { machines } = await client.machines();
    const moved = machines.find(
      ({ id, address, status, takeoverInMs }) =>
        status !== "lost" &&
        !(move.isConfirmed && (status === "suspect" || status === "waiting")) &&
        run.clock.now() + (takeoverInMs ?? 0) < giveUpAtMs &&
        targets.some(({ machine, facts }) => facts.machineId === id && machine.address !== address),
    );
    if (!moved) return;

    // Units with an endless hold or delay are not released at the bound.
    if (moved.takeoverInMs === 0) giveUpAtMs = Math.min(giveUpAtMs, run.clock.now() + releaseLimitMs);

    run.progress(`waiting for the lease of the former address ${moved.address} to end`);
    run.signal.throwIfAborted();
    await sleep(run.clock, pollMs);
  }
}

/** Sends all devices, because only the cluster can compare their secrets. */
export const fencingDevices: Step<ClusterPass> = {
  async *plan(pass, targets) {
    const known = await listMachines(pass);

    yield planForMachines(pass, targets, async ({ machine: { fence }, facts: { machineId: id } }) => {
      if (!fence) return [];

      const device = readDevice(fence, pass.file.directory);
      const changes = [`set the fencing device to ${describeDevice(device)}`];
      const apply = async (): Promise<string[]> => {
        const answer = await pass.client.call("POST /v1/machines/:id/fence", {
          path: { id },
          body: { device },
        });
        return answer.isChange ? changes : [];
      };

      const present = known.find((view) => view.id === id)?.fence;
      return [{ changes: isOtherFence(fence, present) ? changes : [], apply }];
    });
  },
};

/** Waits until the leader has reached all machines, and reports the others. Returns the cluster's view of each machine. */
export async function awaitReady(
  run: Run,
  client: Client,
  targets: readonly TargetMachine[],
): Promise<readonly MachineView[]> {
  const limitMs = scaleTimeout(readyLimitMs, run);
  const giveUpAtMs = run.clock.now() + limitMs;

  for (;;) {
    const { machines } = await client.machines();
    const viewOf = ({ facts }: TargetMachine) => machines.find(({ id }) => id === facts.machineId);
    const unready = withoutFailed(run, targets).filter(
      (target) => !["ready", "waiting"].includes(viewOf(target)?.status ?? ""),
    );
    await forEachMachine(run, unready, (target) => expectNotForeign(client, target, viewOf(target)));
    const late = withoutFailed(run, unready);

    if (late.length === 0) {
      const waiting = machines.filter(({ status }) => status === "waiting").length;
      if (waiting > 0) run.report.warn("cluster", notAdopted(waiting));
      return machines;
    }

    run.progress(`waiting for ${late.map(({ machine }) => machine.name).join(", ")} to be ready`);
    if (run.clock.now() >= giveUpAtMs) {
      for (const target of late) run.report.fail(target.machine.name, notReady(viewOf(target), limitMs));
      return machines;
    }

    run.signal.throwIfAborted();
    await sleep(run.clock, pollMs);
  }
}

/** Waiting does not help a machine that obeys another cluster, unless this one was restored from that (lease.md, rule 29). */
async function expectNotForeign(
  client: Client,
  { machine, connection }: TargetMachine,
  view: MachineView | undefined,
): Promise<void> {
  const other = /belongs to another cluster \((.+?)\)/.exec(view?.statusReason ?? "")?.[1];

  // The leader's reason may date from before a reboot or an adoption.
  if (!other || (await findClusterTraces(connection)).obeys !== other) return;
  if ((await client.call("GET /v1/restore")).from === other) return;

  throw new FlotillaError("session-cluster", `the machine still belongs to another cluster (${other})`, {
    hint: `to take it over, and stop any units of that cluster, run flotillactl machine adopt ${machine.name} --from ${other}`,
  });
}

const notAdopted = (count: number): MachineProblem => ({
  message: `restored machines awaiting adoption: ${count}; no exclusive unit starts until they are adopted`,
  hint: "review them with `flotillactl restore status`, then run `flotillactl machine adopt --all`",
});

const notReady = (view: MachineView | undefined, limitMs: number): MachineProblem => ({
  message: `the cluster could not connect to the machine within ${limitMs / 1000} s: ${view?.statusReason ?? view?.status ?? "unknown"}`,
  hint: "check that the members can reach the machine over SSH, at the address and as the user in cluster.toml; to take it from another cluster, run flotillactl machine adopt MACHINE --from CLUSTER",
});
