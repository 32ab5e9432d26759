import { dryRun, type PlannedRequest } from "../../../features/apply/requests/dry-run.ts";
import { requireArtifacts } from "../../../features/artifacts/requests/delivery.ts";
import { noteBeforeDestroy } from "../../../features/datasets/controller/newest-data.ts";
import {
  acceptLossCommand,
  drainCommand,
  forgetCommand,
  metadataCommand,
  removeCommand,
} from "../../../features/datasets/requests/datasets.ts";
import { rebootCommand } from "../../../features/maintenance/requests/reboot.ts";
import type { Request } from "../../../features/replica-sets/decisions/election.ts";
import type { SetSituation } from "../../../features/replica-sets/decisions/instances.ts";
import { formerUnit, type Rollback } from "../../../features/rollouts/requests/rollback.ts";
import {
  type BegunRollout,
  type RolloutRequest,
  requestRollout,
} from "../../../features/rollouts/requests/rollout.ts";
import { mountOfVolume } from "../../../features/volumes/decisions/storage.ts";
import { attachUnitName } from "../../../features/volumes/options/volume.ts";
import { releaseCommand } from "../../../features/volumes/requests/volumes.ts";
import { machineNamed } from "../../../features/volumes/state/copies.ts";
import { FlotillaError } from "../../../util/error.ts";
import type { MetadataChange, Order } from "../../cluster/command.ts";
import type { Desired, Enrolment } from "../../cluster/state.ts";
import { type LeaseParameters, leaseParameters } from "../../lease/bound.ts";
import type { FenceDevice } from "../../lease/fence-device.ts";
import { closureOf } from "../../schedule/catalog.ts";
import { heldOn } from "../decisions/takeover.ts";
import type { Leader } from "../leader.ts";
import { resultOf } from "./answer.ts";
import { desireCommand } from "./desire.ts";
import type { GivenUnit } from "./given-unit.ts";
import { proposeSubmission } from "./large-submissions.ts";
import { refuseUnloadable } from "./loadable.ts";
import { createMoveRequest, type Moved } from "./move.ts";
import { checkedDestroyCommand, destroyCommand, orphans, refuseParts } from "./parts.ts";
import { enrolCommand } from "./port-checks.ts";
import { restartCommand, withSidekicks } from "./restart.ts";
import { type SubmitOptions, type Submitted, submitUnits } from "./submit.ts";

/** What people may ask of the cluster. Each order is checked against the state and then proposed, one after another. */
export interface Requests {
  submit(units: readonly GivenUnit[], how: SubmitOptions, key: string): Promise<readonly Submitted[]>;
  /** Rejects as the first of these requests would that is refused. Changes nothing. */
  dryRun(units: readonly GivenUnit[], requests: readonly PlannedRequest[]): Promise<readonly Submitted[]>;
  /** Gives units former contents back, all or none. They keep their desired state. */
  rollback(units: readonly Rollback[], key: string): Promise<void>;
  /** Begins a rollout. */
  roll(request: RolloutRequest, key: string): Promise<BegunRollout>;
  desire(names: readonly string[], desired: Desired, key: string): Promise<void>;
  /** Starts units again where they are, with the units that systemd stops along with them. */
  restart(names: readonly string[], key: string): Promise<void>;
  destroy(names: readonly string[], key: string): Promise<void>;
  /** Moves the whole group of `unit` to the machine `to`, or to one that the scheduler chooses. */
  move(unit: string, to: string | undefined, key: string, acceptsDataLoss?: boolean): Promise<Moved>;
  /** Begins the election that `request` returns for a replica set, if any. */
  elect(template: string, request: (now: SetSituation) => Request | undefined, key: string): Promise<void>;
  /** Lets a service that waits for its newest data start without them. */
  acceptDataLoss(unit: string, key: string): Promise<void>;
  forgetDataset(unit: string, key: string): Promise<void>;
  enrol(machine: Enrolment, key: string): Promise<void>;
  /** Changes dynamic metadata of machines: all of it or nothing. */
  setMetadata(changes: readonly MetadataChange[], key: string): Promise<void>;
  /** Takes over a machine from cluster `from`; left out: from the cluster that the state was restored from. */
  adoptMachine(id: string, from: string | undefined, key: string): Promise<void>;
  removeMachine(id: string, key: string): Promise<void>;
  /** Moves all units away from the machine, or lets it take units again. */
  setDrained(id: string, isDrained: boolean, key: string, acceptsDataLoss?: boolean): Promise<void>;
  /**
   * Gives a machine a fencing device, or removes it. Resolves with whether that is a change. Unless `isUnchecked`, the device
   * must report that the machine is on; otherwise it rejects with "fence-untrusted".
   */
  setFence(id: string, device: FenceDevice | null, isUnchecked: boolean, key: string): Promise<boolean>;
  /**
   * Frees what a dead machine holds, on a person's word. Rejects with "machine-alive" while any member hears the machine, or if
   * it is in another boot than the person saw: a request that is repeated much later must not count for the new boot.
   */
  confirmDead(id: string, bootId: string | null, operator: string, key: string): Promise<void>;
  /** Frees a volume from an owner without a proof, on a person's word. Refused while any member hears the owner. */
  releaseVolume(volume: string, owner: string, operator: string, key: string): Promise<void>;
  /** Reboots machines one after the other, in this order. Rejects with "not-well" if something is in the way already. */
  reboot(
    machines: readonly string[],
    mayInterrupt: boolean,
    key: string,
    acceptsDataLoss?: boolean,
  ): Promise<void>;
  /** No other machine follows the present one. */
  cancelReboots(key: string): Promise<void>;
  setLease(
    chosen: Partial<Pick<LeaseParameters, "ttlMs" | "graceMs" | "failoverDelayMs">>,
    key: string,
  ): Promise<void>;
  /** Begins a maintenance of this length or changes its end; 0 ends it. */
  setMaintenance(durationMs: number, key: string): Promise<void>;
}

/** `expectSpace` throws unless the members can store definitions of this size. */
export function createRequests(leader: Leader, expectSpace: (bytes: number) => void = () => {}): Requests {
  const { view, propose, inTurn } = leader;
  const order = async (command: Order, key: string): Promise<unknown> =>
    resultOf(await propose(command, key));

  const agree = (command: () => Order, key: string): Promise<void> =>
    inTurn(async () => void (await order(command(), key)));

  const desire = async (names: readonly string[], desired: Desired, key: string): Promise<void> =>
    void (await order(desireCommand(leader, names, desired), key));

  const requests: Requests = {
    submit: async (given, how, key) => {
      if (how.replace) await refuseUnloadable(leader, given);
      await requireArtifacts(leader, given);
      const names = given.map(({ name }) => name);
      await lookAgain(leader, names, how.desired);
      return inTurn(async () => {
        const submitted = await submitUnits(leader, given, how, (command, units) =>
          proposeSubmission(leader, command, units, key, expectSpace),
        );
        const sidekicks = how.desired === "launched" ? withSidekicks(view, names, how.desired) : names;
        const others = sidekicks.slice(names.length);
        if (others.length > 0) await desire(others, "launched", `${key}/sidekicks`);
        const left = orphans(view);
        if (left.length > 0) await order(destroyCommand(view, left), `${key}/orphans`);
        return submitted;
      });
    },
    dryRun: async (given, requests) => {
      const { units, bytes } = await dryRun(leader, given, requests);
      if (bytes > 0) expectSpace(bytes);
      return units;
    },
    rollback: async (units, key) => {
      // Sent again, the request would mean other contents: what was former is present now. It gets its first answer.
      const given = view.state.answers.has(key) ? [] : units.map((unit) => formerUnit(view, unit));
      await requests.submit(given, { desired: undefined, replace: true }, key);
    },
    roll: (request, key) => requestRollout(leader, request, key),
    desire: async (names, desired, key) => {
      await lookAgain(leader, names, desired);
      return inTurn(async () => {
        refuseParts(view, names);
        await desire(withSidekicks(view, names, desired), desired, key);
      });
    },
    restart: (names, key) => agree(() => restartCommand(view, names), key),
    destroy: (names, key) =>
      noteBeforeDestroy(leader, names).then(() => agree(() => checkedDestroyCommand(view, names), key)),
    elect: (template, request, key) => requestElection(leader, template, request, key),
    acceptDataLoss: (unit, key) => agree(() => acceptLossCommand(view, unit, key), key),
    forgetDataset: (unit, key) => agree(() => forgetCommand(leader, unit, key), key),
    move: createMoveRequest(leader, (command, key) => inTurn(() => order(command, key))),
    enrol: (machine, key) => agree(() => enrolCommand(view, machine), key),
    setMetadata: (changes, key) => agree(() => metadataCommand(view, changes), key),
    adoptMachine: (machine, given, key) =>
      inTurn(async () => {
        const from = given ?? view.state.restored?.from;
        if (from === undefined)
          throw new FlotillaError("adoption-from", "the machine's previous cluster is unknown", {
            hint: "specify --from CLUSTER, with the cluster ID from the machine's error message",
          });
        await order({ kind: "adopt-machine", machine, from }, key);
      }),
    removeMachine: (machine, key) => agree(() => removeCommand(view, machine), key),
    setDrained: (machine, isDrained, key, acceptsDataLoss = false) =>
      agree(() => drainCommand(view, machine, isDrained, acceptsDataLoss), key).then(() =>
        leader.drains.retry(machine),
      ),
    setFence: (machine, device, isUnchecked, key) =>
      inTurn(async () => {
        const isChange =
          JSON.stringify(device) !== JSON.stringify(view.state.machines.get(machine)?.fence ?? null);
        if (!isChange) return false;
        if (device && !isUnchecked) await checkDevice(leader, machine, device);
        await order({ kind: "set-fence", machine, device }, key);
        return true;
      }),
    reboot: (machines, mayInterrupt, key, acceptsDataLoss = false) =>
      agree(() => rebootCommand(leader, machines, mayInterrupt, key, acceptsDataLoss), key),
    cancelReboots: (key) => agree(() => ({ kind: "cancel-reboots" }), key),
    ...createDeaths(leader, (work) => inTurn(work), order),
    setMaintenance: (durationMs, key) => agree(() => ({ kind: "maintenance", durationMs }), key),
    setLease: (chosen, key) =>
      inTurn(async () => {
        const { stopBoundMs: _s, jitterMs: _j, ...current } = view.state.lease;
        await order({ kind: "set-lease", lease: leaseParameters({ ...current, ...chosen }) }, key);
      }),
  };
  return requests;
}

/** Looks for missing storage again: a person who repeats an order may have mounted it meanwhile. */
async function lookAgain(
  leader: Leader,
  names: readonly string[],
  desired: Desired | undefined,
): Promise<void> {
  const { units, placements } = leader.view.state;
  const waits = (name: string) =>
    !placements.has(name) && (units.get(name)?.desired ?? "inactive") !== "inactive";
  if (desired !== undefined && desired !== "inactive")
    await Promise.all(names.filter(waits).map(leader.storages.renew));
}

/** It does not take turns with other orders, because the checkpoint before a switchover may be slow. */
async function requestElection(
  leader: Leader,
  ...[template, request, key]: Parameters<Requests["elect"]>
): Promise<void> {
  const { view, replicaSets, propose } = leader;
  const asked = view.state.answers.has(key) ? undefined : request(replicaSets.situation(template));
  if (asked) resultOf(await propose(await replicaSets.prepareElection(template, asked), key));
}

/** Finds a device that does not work, or belongs to another machine, before it is needed. */
async function checkDevice({ fencing }: Leader, machine: string, device: FenceDevice): Promise<void> {
  const { problem } = await fencing.check(device);
  if (problem === null) return;
  throw new FlotillaError(
    "fence-untrusted",
    `the fencing device does not report the machine as powered on: ${problem}`,
    {
      at: machine,
      hint: "install the fence agent on every member; if the machine is powered off, use --no-check",
    },
  );
}

/** Orders that free units or volumes on a person's word, without a proof. Refused while any member hears the machine. */
function createDeaths(
  { view, hearer, takeoverInMs, controllers }: Leader,
  inTurn: (work: () => Promise<void>) => Promise<void>,
  order: (command: Order, key: string) => Promise<unknown>,
): Pick<Requests, "confirmDead" | "releaseVolume"> {
  const expectSilence = async (machine: string): Promise<void> => {
    const heard = await hearer(machine);
    if (heard !== undefined) throw notDead(machine, heard);
  };
  return {
    confirmDead: (machine, bootId, operator, key) =>
      inTurn(async () => {
        await expectSilence(machine);
        const record = view.state.machines.get(machine);
        if (record && record.bootId !== bootId)
          throw notDead(machine, "the machine has rebooted since its state was read");
        const held = record ? heldOn(view, record) : [];
        const earlyMs = Math.round(takeoverInMs(machine) ?? 0);
        await order({ kind: "confirm-dead", machine, held, operator, earlyMs }, key);
      }),
    releaseVolume: (volume, owner, operator, key) =>
      inTurn(async () => {
        const command = releaseCommand(view, volume, owner, operator);
        await expectSilence(machineNamed(view.state, owner) ?? owner);
        await order(command, key);
        const waiting = closureOf(mountOfVolume(view, volume) ?? "", view.catalog.requirers);
        for (const unit of [attachUnitName(volume), ...waiting])
          for (const { id } of view.state.machines.values()) controllers.get(id)?.hurry(unit);
      }),
  };
}

const notDead = (machine: string, hearer: string): FlotillaError =>
  new FlotillaError("machine-alive", `the machine may still be running: ${hearer}`, {
    at: machine,
    hint: "power off the machine first, or move its units away with flotillactl machine remove",
  });
