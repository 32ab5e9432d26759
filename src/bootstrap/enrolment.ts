// The last part of bootstrap, which uses the running cluster's API. It compares the machines and settings of
// cluster.toml with those that the cluster reports, sends the differences, and waits until the leader has reached every
// machine.

import { type Client, knowsNames } from "../api/client/client.ts";
import type { MachineView } from "../api/contract/machine.ts";
import type { LeaseAnswer, LeaseRequest, MemberView } from "../api/contract/member.ts";
import { nameOfAddress } from "../core/cluster/machine-names.ts";
import { describeDevice, type FenceDevice } from "../core/lease/fence-device.ts";
import { canFence } from "../core/machine/probes/check.ts";
import { findClusterTraces } from "../core/machine/probes/probe.ts";
import { parseHostKey } from "../core/machine/ssh/host-key.ts";
import { scaleTimeout } from "../core/machine/ssh/lifetime.ts";
import { readDefaultStorage } from "../features/containers/commands/default-storage.ts";
import { readPullPolicy } from "../features/containers/commands/pull-policy.ts";
import type { PullPolicy, StorageMethod } from "../features/containers/state.ts";
import { readPoolInterval } from "../features/datasets/commands/pool-interval.ts";
import { readTransferRate, writeTransferRate } from "../features/datasets/commands/transfer-rate.ts";
import { readMemoryReserve, writeMemoryReserve } from "../features/memory/commands/reserve.ts";
import { sleep } from "../util/clock.ts";
import { FlotillaError } from "../util/error.ts";
import { type ClusterFile, readDevice } from "./cluster-file.ts";
import { reportRecords } from "./dns-records.ts";
import { recordPublicAddresses } from "./public-addresses.ts";
import { forEachMachine, type Run, withoutFailed } from "./run.ts";
import type { Site } from "./survey.ts";
import { warnOfMembership } from "./unlisted.ts";
import { clockPpmOf, type MachineProblem } from "./verdict.ts";

/** The members, machines and lease settings that the running cluster reports. */
export interface ClusterView {
  readonly members: readonly MemberView[];
  readonly machines: readonly MachineView[];
  readonly lease: LeaseAnswer;
  readonly storage?: StorageMethod | undefined;
  readonly transferRate?: string | undefined;
  readonly poolInterval?: string | undefined;
  readonly memoryReserve?: string | undefined;
  readonly pullPolicy?: PullPolicy | undefined;
}

/** Finds the machines that the cluster does not know, or knows with other properties, and tells the differences. */
export const planEnrolment = <One extends Pick<Site, "machine" | "hostKey" | "facts">>(
  sites: readonly One[],
  known: readonly MachineView[],
): (One & { readonly because: readonly string[] })[] =>
  sites
    .map((site) => {
      const view = known.find(({ id }) => id === site.facts.machineId);
      return { ...site, because: view ? differences(site, view) : ["new machine"] };
    })
    .filter(({ because }) => because.length > 0);

function differences(
  { machine, hostKey, facts }: Pick<Site, "machine" | "hostKey" | "facts">,
  view: MachineView,
): string[] {
  const differs = (what: string, is: string, wanted: string) =>
    is === wanted ? [] : [`${what} changes from ${is || "(none)"} to ${wanted || "(none)"}`];

  return [
    ...differs("address", `${view.address}:${view.port}`, `${machine.address}:${machine.port}`),
    ...differs("user", view.user, machine.user),
    // Members of older versions do not send names.
    ...(view.name === undefined
      ? []
      : differs("name", view.name ?? nameOfAddress(view.address), machine.name)),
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

/** The lease settings of cluster.toml that differ from the cluster's; undefined: none does. */
export function planLease(file: ClusterFile, lease: LeaseAnswer): LeaseRequest | undefined {
  const settings = ["ttlMs", "graceMs", "failoverDelayMs"] as const;
  const changed = settings.filter((key) => (file.lease[key] ?? lease[key]) !== lease[key]);
  return changed.length === 0 ? undefined : Object.fromEntries(changed.map((key) => [key, file.lease[key]]));
}

const readyLimitMs = 60_000;
const releaseLimitMs = 10_000;
const pollMs = 250;

export const describeEnrolment = (because: readonly string[]): string =>
  `enroll the machine (${because.join(", ")})`;

export const describeLease = (lease: object): string =>
  `update the lease settings: ${Object.entries(lease)
    .map(([key, value]) => `${key} ${value}`)
    .join(", ")}`;

/** Applies the lease settings and the machines of cluster.toml to the cluster. */
export async function enrolMachines(run: Run, client: Client, sites: readonly Site[]): Promise<void> {
  const { report } = run;
  const lease = planLease(run.file, await client.call("GET /v1/lease"));
  if (lease) {
    await client.call("POST /v1/lease", { body: lease });
    report.changed("cluster", describeLease(lease));
  }

  const machines = await awaitFormerAddresses(run, client, sites);
  const isNamed = await knowsNames(client);
  const todo = planEnrolment(sites, machines);

  const enrolled = await forEachMachine(run, todo, async ({ machine, hostKey, facts, because }) => {
    const { address, port, user, metadata, clockPpm, name } = machine;
    const wasWitness = machines.some(({ id, isWitness }) => id === facts.machineId && isWitness);
    await client.call("POST /v1/machines", {
      body: {
        address,
        port,
        user,
        hostKey,
        metadata,
        clockPpm,
        name: isNamed ? name : undefined,
        // Older members refuse the field.
        isWitness: machine.isWitness ?? (wasWitness ? false : undefined),
      },
    });

    report.changed(name, describeEnrolment(because));
    return { machine, id: facts.machineId };
  });

  const added = enrolled.filter(({ id }) => !machines.some((known) => known.id === id));
  await reportRecords(
    run,
    client,
    "add",
    added.map(({ machine }) => machine),
  );

  await recordPublicAddresses(run, client);
  await setFences(run, client, sites);
  await setDefault(run, "pull_policy", run.file.pull_policy, {
    read: () => readPullPolicy(client),
    write: (policy) => client.call("POST /v1/pull-policy", { body: { policy } }),
  });

  await setDefault(run, "storage", run.file.storage, {
    read: () => readDefaultStorage(client),
    write: (storage) => client.call("POST /v1/default-storage", { body: { storage } }),
  });

  await setDefault(run, "pool_interval", run.file.pool_interval, {
    read: () => readPoolInterval(client),
    write: (seconds) =>
      client.call("POST /v1/pool-interval", { body: { intervalMs: Number.parseInt(seconds, 10) * 1000 } }),
  });

  await setDefault(run, "memory_reserve", run.file.memory_reserve, {
    read: () => readMemoryReserve(client),
    write: (size) => writeMemoryReserve(client, size),
  });

  await setDefault(run, "transfer_rate", run.file.transfer_rate, {
    read: () => readTransferRate(client),
    write: (rate) => writeTransferRate(client, rate),
  });

  const { members } = await client.call("GET /v1/members");
  warnOfMembership(run, { members, machines: (await client.machines()).machines }, sites);
}

/** A machine can change its address only when its lease at the former one has ended. Returns the cluster's machines. */
async function awaitFormerAddresses(
  run: Run,
  client: Client,
  sites: readonly Site[],
): Promise<readonly MachineView[]> {
  let giveUpAtMs = run.clock.now() + scaleTimeout(readyLimitMs, run);

  for (;;) {
    const { machines } = await client.machines();
    const moved = machines.find(
      ({ id, address, status, takeoverInMs }) =>
        status !== "lost" &&
        run.clock.now() + (takeoverInMs ?? 0) < giveUpAtMs &&
        sites.some(({ machine, facts }) => facts.machineId === id && machine.address !== address),
    );
    if (!moved) return machines;

    // Units with an endless hold or delay are not released at the bound.
    if (moved.takeoverInMs === 0) giveUpAtMs = Math.min(giveUpAtMs, run.clock.now() + releaseLimitMs);

    run.progress(`waiting for the lease of the former address ${moved.address} to end`);
    run.signal.throwIfAborted();
    await sleep(run.clock, pollMs);
  }
}

export const describeDefault = (key: string, value: string): string => `set ${key} to ${value}`;

async function setDefault<T extends string>(
  { report, clock, signal }: Run,
  key: string,
  value: T | undefined,
  { read, write }: { read(): Promise<T | undefined>; write(value: T): Promise<unknown> },
): Promise<void> {
  if (value === undefined) return;

  let present = await read();

  // The members raise the storage format shortly after the last one has started.
  for (const endMs = clock.now() + readyLimitMs; present === undefined && clock.now() < endMs; ) {
    signal.throwIfAborted();
    await sleep(clock, pollMs);
    present = await read();
  }

  if (present === value) return;
  if (present === undefined) {
    return report.warn("cluster", {
      message: `${key} is not set yet`,
      hint: "run bootstrap again when every member has been upgraded",
    });
  }

  await write(value);
  report.changed("cluster", describeDefault(key, value));
}

export const describeFence = (device: FenceDevice): string =>
  `set the fencing device to ${describeDevice(device)}`;

/** Sends all fencing devices. The cluster says which ones changed, because only it can compare the secrets. */
async function setFences(run: Run, client: Client, sites: readonly Site[]): Promise<void> {
  const able = withoutFailed(run, sites);
  await forEachMachine(run, able, async ({ machine, facts }) => {
    if (!machine.fence) return;

    const device = readDevice(machine.fence, run.file.directory);
    const { isChange } = await client.call("POST /v1/machines/:id/fence", {
      path: { id: facts.machineId },
      body: { device },
    });

    if (isChange) run.report.changed(machine.name, describeFence(device));
  });
}

/** Waits until the leader has reached all machines, and reports the others. Returns the cluster's view of each machine. */
export async function awaitReady(
  run: Run,
  client: Client,
  sites: readonly Site[],
): Promise<readonly MachineView[]> {
  const limitMs = scaleTimeout(readyLimitMs, run);
  const giveUpAtMs = run.clock.now() + limitMs;

  for (;;) {
    const { machines } = await client.machines();
    const viewOf = ({ facts }: Site) => machines.find(({ id }) => id === facts.machineId);
    const unready = withoutFailed(run, sites).filter(
      (site) => !["ready", "waiting"].includes(viewOf(site)?.status ?? ""),
    );
    await forEachMachine(run, unready, (site) => expectNotForeign(client, site, viewOf(site)));
    const late = withoutFailed(run, unready);

    if (late.length === 0) {
      const waiting = machines.filter(({ status }) => status === "waiting").length;
      if (waiting > 0) run.report.warn("cluster", notAdopted(waiting));
      return machines;
    }

    run.progress(`waiting for ${late.map(({ machine }) => machine.name).join(", ")} to be ready`);
    if (run.clock.now() >= giveUpAtMs) {
      for (const site of late) run.report.fail(site.machine.name, notReady(viewOf(site), limitMs));
      return machines;
    }

    run.signal.throwIfAborted();
    await sleep(run.clock, pollMs);
  }
}

/** Waiting does not help a machine that obeys another cluster, unless this one was restored from that (lease.md, rule 29). */
async function expectNotForeign(
  client: Client,
  { machine, connection }: Site,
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
