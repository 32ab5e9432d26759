import type { Enrolment, MachineRecord } from "../../core/cluster/state.ts";
import type { Leader } from "../../core/leader/leader.ts";
import { clockErrorPpm } from "../../core/lease/clock-error.ts";
import { canFence, checkMachine, sudoHint } from "../../core/machine/probes/check.ts";
import { findClusterTraces, probeMachine } from "../../core/machine/probes/probe.ts";
import type { Budget } from "../../core/machine/ssh/budget.ts";
import { overSsh } from "../../core/machine/ssh/ssh.ts";
import { describeTarget, type Identity, type Target } from "../../core/machine/ssh/target.ts";
import { type JournalOptions, streamJournal, unitStatus } from "../../core/machine/systemd/journal.ts";
import { type SurveyedUnit, surveyUnits } from "../../features/apply/scripts/unit-survey.ts";
import type { QuadletFile } from "../../features/containers/options/quadlet.ts";
import { generateOn } from "../../features/containers/routes/hooks.ts";
import { generateQuadlets } from "../../features/containers/scripts/quadlet.ts";
import { doBackup } from "../../features/datasets/scripts/backup.ts";
import type { BackupDeed, Transfer } from "../../features/datasets/scripts/backup-script.ts";
import { transferSnapshot } from "../../features/datasets/scripts/backup-transfer.ts";
import { systemClock } from "../../util/clock.ts";
import { describeError, FlotillaError } from "../../util/error.ts";
import type { EnrolRequest, ProbeAnswer, ProbeRequest } from "../contract/machine.ts";
import type { StatusAnswer } from "../contract/unit.ts";

/** What requests do on machines. Each has its own SSH connection, so that none can delay a lease renewal. */
export type MachineRequests = ReturnType<typeof createMachineRequests>;

export function createMachineRequests(identity: Identity, budget?: Budget) {
  const clock = systemClock;
  const to = (target: Target) => ({ target, identity, clock, budget });
  return {
    status: async (leader: Leader, unit: string): Promise<StatusAnswer["outputs"]> =>
      Promise.all(
        homesOf(leader, unit).map(async ({ id, address, ...more }) => {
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
      const homes = options.units.flatMap((unit) => homesOf(leader, unit));
      const { stays, machines } = leader.view.state;
      const formerHomes = options.units.flatMap((unit) =>
        (stays.get(unit) ?? []).flatMap(({ machine }) => machines.get(machine) ?? []),
      );
      const isMeant = ({ id }: MachineRecord) => id === machineId;
      const machine = machineId === undefined ? homes[0] : [...homes, ...formerHomes].find(isMeant);
      if (!machine) throw notPlaced(options.units.join(", "));
      return streamJournal({ ...to(machine), signal }, options);
    },
    /** Runs an action on the backups that `unit` makes on this machine, and returns its output. */
    backup: (machine: MachineRecord, unit: string, deed: BackupDeed, limitS: number) =>
      doBackup(to(machine), unit, deed, limitS),
    /** Copies a snapshot of a service on `source` to a directory beside the data of another service on `target`. */
    transfer: (source: MachineRecord, target: MachineRecord, transfer: Transfer, signal: AbortSignal) =>
      transferSnapshot(to(source), to(target), transfer, signal),
    /** Finds what Flotilla has on a machine, whichever cluster the machine obeys. */
    findTraces: (machine: MachineRecord) => overSsh(to(machine), findClusterTraces),
    /** Looks at units there, as they really are. */
    survey: (machine: MachineRecord, units: readonly SurveyedUnit[]) =>
      overSsh(to(machine), (connection) => surveyUnits(connection, units)),
    /** Has podman on a machine generate services from Quadlet files. */
    quadlet: ({ view }: Leader, files: readonly QuadletFile[]) =>
      generateOn([...view.state.machines.values()], files, (machine) =>
        overSsh(to(machine), (connection) => generateQuadlets(connection, files)),
      ),
    probe: async (request: ProbeRequest): Promise<ProbeAnswer> => {
      const target = { ...request, hostKey: undefined };
      const probe = await probeMachine({ target, identity: withoutFormer(identity), clock });
      return { hostKey: probe.hostKey, fingerprint: probe.fingerprint, machineId: probe.machineId ?? null };
    },
    /** Examines a machine that is to be enrolled: its id, and whether it can fence exclusive units. */
    enrolment: async ({ metadata, clockPpm, name, ...target }: EnrolRequest): Promise<Enrolment> => {
      // Not paced, because this is how an operator repairs a machine whose logins fail.
      const facts = await overSsh({ target, identity, clock }, checkMachine);
      if (!facts.isRoot)
        throw new FlotillaError("machine-not-root", `user ${target.user} cannot become root with sudo -n`, {
          at: describeTarget(target),
          hint: sudoHint(target.user, facts),
        });
      return {
        ...target,
        id: facts.machineId,
        metadata,
        isExclusiveCapable: canFence(facts),
        clockRatePpm: clockErrorPpm(clockPpm, facts.time.slewPpmMax),
        ...(name === undefined ? {} : { name }),
      };
    },
  };
}

/** Leaves out the former key, so that the probe shows whether the machine accepts the current one. */
const withoutFormer = (identity: Identity): Identity =>
  identity.kind === "key" ? { ...identity, before: undefined } : identity;

/** The machines of a unit: the one where it is placed, or every machine that is up for a global unit. */
function homesOf({ view }: Leader, unit: string): MachineRecord[] {
  const { state, catalog } = view;
  if (!state.units.has(unit) && !state.placements.has(unit))
    throw new FlotillaError("unit-not-found", `no such unit: ${unit}`, {
      hint: "list the units with flotillactl list-unit-files",
    });
  const inOrder = [...state.machines.values()].sort((a, b) => (a.id < b.id ? -1 : 1));
  if (catalog.globals.has(unit)) return inOrder.filter(({ status }) => status === "up");
  const home = state.machines.get(state.placements.get(unit)?.machine ?? "");
  return home ? [home] : [];
}

const notPlaced = (unit: string): FlotillaError =>
  new FlotillaError("unit-not-loaded", `Unit ${unit} does not appear to be loaded.`, {
    hint: "run flotillactl list-unit-files to see the unit's state",
  });
