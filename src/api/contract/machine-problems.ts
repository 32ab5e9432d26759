// A machine can be unavailable, in maintenance, or close to losing its lease. This file turns such states in the
// machines' views into problems. health.ts lists them with the cluster's other problems.

import type { MachineView } from "./machine.ts";
import { callMachine, type Problem, problem } from "./problem.ts";
import type { WatchedMember } from "./watch.ts";
import { plural } from "./words.ts";

export function* maintenanceProblems(machines: readonly MachineView[]): Generator<Problem> {
  const until = machines.find(({ maintenance }) => maintenance)?.maintenance?.until;
  if (until === undefined) return;

  yield problem("maintenance", `Maintenance is on until ${until.slice(0, 19).replace("T", " ")} UTC`, {
    detail: "fencing and failover are suspended",
  });

  for (const { id, address, name, maintenance } of machines) {
    const machine = { id, address, name };
    if (maintenance?.isConfirmed === false) {
      yield problem("maintenance-unconfirmed", `${callMachine(machine)} has not confirmed maintenance mode`, {
        machine,
        detail: "its exclusive units may stop, and will not fail over",
      });
    }
  }
}

/** One lease serves all machines, so only the one that needs the longest is named. */
function needlessFenceProblem(machines: readonly MachineView[]): Problem | undefined {
  const neededMs = ({ needlessFence }: MachineView): number => needlessFence?.suggestedTtlMs ?? 0;
  const [worst] = machines.toSorted((a, b) => neededMs(b) - neededMs(a));
  if (!worst?.needlessFence) return undefined;

  const machine = { id: worst.id, address: worst.address, name: worst.name };
  const { ttlMs, suggestedTtlMs, toleratedMs } = worst.needlessFence;
  const summary = `${callMachine(machine)} lost its lease of ${ttlMs / 1000} s, although it had not failed`;

  return problem("lease-tight", summary, {
    machine,
    detail: `to ride out interruptions of ${toleratedMs / 1000} s, set lease.ttl_ms = ${suggestedTtlMs} in cluster.toml, and run bootstrap`,
  });
}

/** A slow leader is late on all machines, so only the worst one is named. */
export function* leaseProblems(machines: readonly MachineView[]): Generator<Problem> {
  const fence = needlessFenceProblem(machines);
  if (fence) return yield fence;

  const [worst] = machines.toSorted((a, b) => (b.lateRenewal?.afterMs ?? 0) - (a.lateRenewal?.afterMs ?? 0));
  if (!worst?.lateRenewal) return;

  const machine = { id: worst.id, address: worst.address, name: worst.name };
  const { afterMs, ttlMs, suggestedTtlMs } = worst.lateRenewal;
  const times = `${(afterMs / 1000).toFixed(1)} s of ${ttlMs / 1000} s`;

  const remedy =
    suggestedTtlMs > ttlMs
      ? `run flotillactl lease --ttl ${suggestedTtlMs}`
      : "reduce its load or set a failover delay";

  yield problem("lease-tight", `the lease of ${callMachine(machine)} was renewed late, after ${times}`, {
    machine,
    detail: `if the cluster is slow, ${remedy}`,
  });
}

/** A machine that reports an error while it connects, such as a full /run, can stay in that status for good. */
export const isUnavailable = ({ status, statusReason, isRebooting }: MachineView): boolean =>
  !isRebooting &&
  (["suspect", "lost", "waiting"].includes(status) || (status === "connecting" && statusReason !== null));

/** Whether commands wait for the machine. After an election, no machine is ready until the new leader has connected to it. */
export const isPresumedReachable = ({ status, statusReason }: MachineView): boolean =>
  status === "ready" || (status === "connecting" && statusReason === null);

/** The state of a machine in one word. A drain shows only if it is otherwise ready, and a planned reboot hides any other status. */
export const machineState = ({ status, drain, isRebooting }: MachineView): string =>
  isRebooting ? "rebooting" : status !== "ready" || !drain ? status : drain.left > 0 ? "draining" : "drained";

/** Why the machine is in that state, or what comes next. */
export function machineStateReason({ status, statusReason, drain, isRebooting }: MachineView): string | null {
  if (isRebooting) return "run flotillactl machine reboot --status to see the progress";
  if (!drain || (status !== "ready" && statusReason !== null)) return statusReason;

  const { left, stuck } = drain;
  if (left === 0) return "run flotillactl machine undrain to schedule units on it again";
  return `${plural(left, "unit")} left${stuck.length > 0 ? `, ${stuck.length} unable to move` : ""}`;
}

export function* machineProblems(view: MachineView): Generator<Problem> {
  const { id, address, name, statusReason, drain } = view;
  const machine = { id, address, name };
  const state = machineState(view);

  if (state !== "ready") {
    yield problem(
      isUnavailable(view) ? "machine-unavailable" : "machine-changing",
      `${callMachine(machine)} is ${state}`,
      {
        machine,
        detail: statusReason?.replace(`${id}: `, ""),
      },
    );
  }

  if (isUnavailable(view)) return;

  if (view.isRebootOverdue) {
    yield problem(
      "reboot-overdue",
      `the update agent of ${callMachine(machine)} is blocking all other reboots`,
      {
        machine,
        detail:
          "it has held the reboot slot for 30 minutes; check it, then run flotillactl machine reboot --cancel",
      },
    );
  }

  for (const { unit, reason } of drain?.stuck ?? []) {
    yield problem("drain-stuck", `cannot be moved off ${callMachine(machine)}`, {
      unit,
      machine,
      detail: reason,
    });
  }
}

/** A machine that is not ready has a problem of its own, with the leader's reason. */
export function loginProblem(view: MachineView, members: readonly WatchedMember[]): Problem | undefined {
  const { id, address, name, status } = view;
  const failing = members.filter(({ loginFailures }) => loginFailures?.[id] !== undefined);
  if (status !== "ready" || failing.length === 0) return undefined;

  const machine = { id, address, name };
  const from = failing.map((member) => member.id).join(", ");
  return problem("login-failing", `a new leader could not log in to ${callMachine(machine)} from ${from}`, {
    machine,
    detail: [...new Set(failing.map(({ loginFailures }) => loginFailures?.[id]))].join("; "),
  });
}
