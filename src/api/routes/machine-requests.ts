// Some API requests need a command on a machine, such as reading a journal or probing a new host. Each gets an SSH
// connection of its own, so that it cannot delay the renewals on the leader's. Features add their operations to the
// same interface.

import type { Enrolment, MachineRecord } from "../../core/cluster/state.ts";
import { hooksOf } from "../../core/feature.ts";
import type { Leader } from "../../core/leader/leader.ts";
import { clockErrorPpm } from "../../core/lease/clock-error.ts";
import { canFence, checkMachine, sudoHint } from "../../core/machine/probes/check.ts";
import { findClusterTraces, probeMachine } from "../../core/machine/probes/probe.ts";
import type { Budget } from "../../core/machine/ssh/budget.ts";
import {
  type ConnectOptions,
  describeTarget,
  type Identity,
  overSsh,
  type Target,
} from "../../core/machine/ssh/ssh.ts";
import { type JournalOptions, streamJournal, unitStatus } from "../../core/machine/systemd/journal.ts";
import { systemClock } from "../../util/clock.ts";
import { describeError, FlotillaError } from "../../util/error.ts";
import type { EnrolRequest, ProbeAnswer, ProbeRequest } from "../contract/machine.ts";
import type { StatusAnswer } from "../contract/unit.ts";
import { isKnownUnit, remainingCopies } from "./leading.ts";

/** What requests do on machines. Each has its own SSH connection, so that none can delay a lease renewal. */
export interface MachineRequests extends ReturnType<typeof coreRequests> {}

export type ConnectOptionsOf = (target: Target) => ConnectOptions;

export function createMachineRequests(
  identity: Identity,
  budget?: Budget,
  ttlMs?: () => number,
): MachineRequests {
  const to: ConnectOptionsOf = (target) => ({
    target,
    identity,
    clock: systemClock,
    budget,
    patienceMs: ttlMs?.(),
  });

  const added = hooksOf("routes").map((hooks) => hooks.machineRequests?.(to));
  return Object.assign(coreRequests(identity, to), ...added);
}

function coreRequests(identity: Identity, to: ConnectOptionsOf) {
  const unpaced: ConnectOptionsOf = (target) => ({ ...to(target), budget: undefined });
  return {
    status: async (leader: Leader, unit: string): Promise<StatusAnswer["outputs"]> =>
      Promise.all(
        machinesOf(leader, unit).map(async ({ id, address, ...more }) => {
          const machine = { id, address };
          try {
            const { exitCode, stdout } = await unitStatus(to({ address, ...more }), unit);
            return { machine, exitCode: exitCode ?? 1, stdout };
          } catch (error) {
            return { machine, exitCode: 1, stdout: "", problem: describeError(error) };
          }
        }),
      ),
    /** From the machine with this id; without one, from the first unit's machine. */
    journal: (
      leader: Leader,
      options: JournalOptions,
      machineId: string | undefined,
      signal: AbortSignal,
    ): AsyncIterable<Buffer> => {
      // All units have to be known, and the machine has to be or have been one of theirs.
      const current = options.units.flatMap((unit) => machinesOf(leader, unit));
      const { stays, machines } = leader.view.state;
      const former = options.units.flatMap((unit) =>
        (stays.get(unit) ?? []).flatMap(({ machine }) => machines.get(machine) ?? []),
      );

      const isRequested = ({ id }: MachineRecord) => id === machineId;
      const machine = machineId === undefined ? current[0] : [...current, ...former].find(isRequested);
      if (!machine) throw notPlaced(options.units.join(", "));

      return streamJournal({ ...to(machine), signal }, options);
    },
    /** Finds what Flotilla has on a machine, whichever cluster controls it. */
    findTraces: (machine: MachineRecord) => overSsh(to(machine), findClusterTraces),
    probe: async (request: ProbeRequest): Promise<ProbeAnswer> => {
      const target = { ...request, hostKey: undefined };
      const probe = await probeMachine({ ...unpaced(target), identity: withoutFormer(identity) });
      return { hostKey: probe.hostKey, fingerprint: probe.fingerprint, machineId: probe.machineId ?? null };
    },
    /** Examines a machine that is to be enrolled: its id, and whether it can fence exclusive units. */
    enrolment: async ({
      metadata,
      clockPpm,
      name,
      isWitness,
      ...target
    }: EnrolRequest): Promise<Enrolment> => {
      // Not paced, because this is how an operator repairs a machine whose logins fail.
      const facts = await overSsh(unpaced(target), checkMachine);
      if (!facts.isRoot) {
        throw new FlotillaError("machine-not-root", `user ${target.user} cannot become root with sudo -n`, {
          at: describeTarget(target),
          hint: sudoHint(target.user, facts),
        });
      }

      return {
        ...target,
        id: facts.machineId,
        metadata,
        isExclusiveCapable: canFence(facts),
        clockRatePpm: clockErrorPpm(clockPpm, facts.time.slewPpmMax),
        ...(name === undefined ? {} : { name }),
        ...(isWitness === undefined ? {} : { isWitness }),
      };
    },
  };
}

/** Leaves out the former key, so that the probe shows whether the machine accepts the current one. */
const withoutFormer = (identity: Identity): Identity =>
  identity.kind === "key" ? { ...identity, before: undefined } : identity;

/** The machines of a unit: the one where it is placed, or every machine that is up for a global unit. */
function machinesOf(leader: Leader, unit: string): MachineRecord[] {
  const { state, catalog } = leader.view;
  if (!isKnownUnit(leader, unit)) {
    throw new FlotillaError("unit-not-found", `no such unit: ${unit}`, {
      hint: "list the units with flotillactl list-unit-files",
    });
  }

  const inOrder = [...state.machines.values()].sort((a, b) => (a.id < b.id ? -1 : 1));
  if (catalog.globals.has(unit)) return inOrder.filter(({ status }) => status === "up");

  const machine = state.machines.get(state.placements.get(unit)?.machine ?? "");
  return machine ? [machine] : remainingCopies(leader, unit);
}

const notPlaced = (unit: string): FlotillaError =>
  new FlotillaError("unit-not-loaded", `Unit ${unit} does not appear to be loaded.`, {
    hint: "run flotillactl list-unit-files to see the unit's state",
  });
