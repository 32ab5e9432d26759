// `flotillactl stop`, `unload` and `destroy` differ only in how far they take a unit back, so they share this file.
// `runStopVerb` selects the units, sends the request, and waits until they have reached that state.

import { type Command, Option } from "commander";
import { isPresumedReachable } from "../../api/contract/machine-problems.ts";
import type { UnitView } from "../../api/contract/unit.ts";
import { keepRunning } from "../../features/adoption/commands/hand-back.ts";
import { otherMembersOf, withoutSharedDatasets } from "../../features/containers/commands/compose-project.ts";
import { awaitFinalBackups } from "../../features/datasets/commands/final-backups.ts";
import { isCalledFleetctl, withoutUnknownUnits } from "../../features/fleet/commands/unknown-units.ts";
import { FlotillaError } from "../../util/error.ts";
import { addWaitOptions, timeoutMsOf, type WaitOptions } from "../arguments/change-options.ts";
import { unitNameOf } from "../arguments/unit-args.ts";
import { tellOnInterrupt } from "../exit.ts";
import { callMachine, callOnTerminal } from "../machines/names.ts";
import { print, tell } from "../output/terminal.ts";
import { openSession, type Session } from "../session.ts";
import { failureError } from "../units/failures.ts";
import { describeLeftRunning } from "../units/left-running.ts";
import { tellingOtherStops } from "../units/other-stops.ts";
import { selectUnits } from "../units/selection.ts";
import { waitForUnits } from "../units/wait.ts";

/** The goal that each command waits for. */
const goals = { stop: "stopped", unload: "inactive", destroy: "gone" } as const;

interface Options extends WaitOptions {
  /** Refuses to stop an inactive unit, as fleetctl does. */
  readonly isStrict?: boolean;
}

export async function stopUnits(
  session: Session,
  given: readonly string[],
  options: Options,
): Promise<UnitView[]> {
  const units = await runStopVerb("stop", given, options, session);
  if (options.block) await awaitFinalBackups(session, units);
  return units;
}

/** Returns the units that the command has changed, as they were before. */
export async function runStopVerb(
  verb: keyof typeof goals,
  given: readonly string[],
  options: Options,
  session: Session,
): Promise<UnitView[]> {
  const { client } = session;
  const goal = goals[verb];
  const named = await selectUnits(client, given, { withDestroyed: verb === "destroy" });
  const members = [...named, ...(await otherMembersOf(client, named))];
  const found = await withoutSharedDatasets(client, members, verb !== "stop");

  if (verb === "stop" && options.isStrict) refuseInactive(found, given);

  const lowered = found.filter(
    (unit) => verb === "destroy" || isHigher(unit, verb) || (verb === "unload" && isUnloading(unit)),
  );
  const unlaunched =
    verb === "stop" ? found.filter((unit) => !lowered.includes(unit) && isStoppable(unit)) : [];
  if (lowered.length + unlaunched.length === 0) return [];

  const names = [...lowered, ...unlaunched].map(nameOf);
  const asked = `the request to ${verb} ${names.join(", ")}`;
  const withData = verb === "destroy" ? await servicesWithData(session, lowered) : [];

  const existing = lowered.filter(({ isDestroyed }) => !isDestroyed).map(nameOf);
  const requests = {
    stop: () => client.stop(names),
    unload: () => client.desire({ names, desired: "inactive" }),
    destroy: async () => existing.length > 0 && client.destroy({ names: existing }),
  };

  await tellOnInterrupt<unknown>(`${asked} may already have been sent`, requests[verb]());
  for (const unit of lowered) warnOfOwnProcess(unit);

  for (const unit of withData) tell(describeKeptData(unit));

  // A global mount runs on where a unit needs it, so there is no state to wait for.
  const isWaitedFor = ({ isGlobal }: UnitView) => options.block && (verb === "destroy" || !isGlobal);
  const units = [...lowered, ...unlaunched.filter(mayBeRunning)];
  for (const unit of units) {
    if (!isWaitedFor(unit)) {
      print(
        verb === "destroy"
          ? `Destroyed ${unit.name}`
          : `Triggered ${unit.isGlobal ? "global " : ""}unit ${unit.name} ${verb}`,
      );
    }
  }

  const waited = units.filter(isWaitedFor);
  const timeoutMs = timeoutMsOf(options);
  const waiting = waitForUnits(session, {
    // The stop of a unit that is down still reaches its dependents, and cancels a start that systemd has queued.
    names: [...lowered, ...unlaunched].filter(isWaitedFor).map(nameOf),
    goal,
    timeoutMs,
    isPatient: true,
    onReached: (name, unit) => {
      if (!waited.some((one) => one.name === name)) return;
      if (verb === "destroy") print(`Destroyed ${name}`);
      else print(`Unit ${name} ${unit?.machine ? `loaded on ${callOnTerminal(unit.machine)}` : "inactive"}`);
    },
  });

  const failures = await tellOnInterrupt(`${asked} is still being processed`, waiting);

  // A job that was only submitted is on a machine for the sake of its timer, so this command has nothing to undo.
  const submitted = verb === "unload" ? lowered.filter((unit) => !isHigher(unit, verb)).map(nameOf) : [];
  const kept = failures.filter(({ name, verdict }) => verdict.kind === "needed" && submitted.includes(name));
  if (kept.length > 0) tell(`Warning: ${failureError(kept, timeoutMs).message}`);

  // A pattern or project may include a loaded unit that others still need.
  const mustStop = (unit: UnitView): boolean => lowered.includes(unit) || isNamed(unit, given);
  const counted = failures
    .filter((failure) => !kept.includes(failure))
    .filter(
      ({ name, verdict }) =>
        verdict.kind !== "needed" || waited.some((unit) => unit.name === name && mustStop(unit)),
    );
  if (counted.length > 0) throw failureError(counted, timeoutMs);

  if (verb === "stop") for (const note of await describeLeftRunning(client, names)) tell(note);

  return units.filter((unit) => !failures.some(({ name }) => name === unit.name));
}

const nameOf = ({ name }: UnitView): string => name;

function warnOfOwnProcess({ name, observed }: UnitView): void {
  for (const { machine } of observed.filter(({ isForeign, active }) => isForeign && active === "active")) {
    tell(`Warning: ${name} keeps running on ${callMachine(machine)}, from the machine's own file`);
  }
}

const mayBeRunning = ({ observed }: UnitView): boolean =>
  observed.some(({ active }) => active !== "inactive" && active !== "failed");

/** Whether systemd may have started a unit that is not launched. A generated unit stops with its owner. */
const isStoppable = (unit: UnitView): boolean =>
  unit.partOf === undefined &&
  (mayBeRunning(unit) || (unit.desired === "loaded" && unit.observed.length > 0));

/** Those of the units that have a dataset, a standby or backups. */
async function servicesWithData({ client }: Session, units: readonly UnitView[]): Promise<UnitView[]> {
  const all = units.some(({ isExclusive }) => isExclusive) ? (await client.units()).units : [];
  const saved = new Set(all.map(({ backupOf }) => backupOf));
  return units.filter(({ name, dataset }) => saved.has(name) || (dataset && name.endsWith(".service")));
}

function describeKeptData({ name, dataset }: UnitView): string {
  const { machine, directory, mounts } = dataset ?? {};
  const paths = mounts?.map((path) => `${directory}${path}`).join(" and ") ?? directory;
  const where = dataset ? ` on ${machine} in ${paths}` : "";
  const unmounted = mounts ? `, and no longer appear in ${mounts.join(" and ")}` : "";

  return `Note: the data of ${name} are kept${where}${unmounted}; to delete them, run flotillactl data delete ${name}`;
}

/** Whether the unit's desired state is above the one that the command asks for, or a command runs in its place. */
const isHigher = ({ desired, repair }: UnitView, verb: "stop" | "unload"): boolean =>
  desired === "launched" || repair === "running" || (desired === "loaded" && verb === "unload");

/** Whether an earlier unload has yet to take the unit off its machine. */
const isUnloading = ({ machine, partOf, reasons }: UnitView): boolean =>
  machine !== null && partOf === undefined && !reasons.some(({ constraint }) => constraint === "needed");

const isNamed = ({ name }: UnitView, given: readonly string[]): boolean =>
  given.some((one) => unitNameOf(one) === name);

/** Unlike systemctl, fleetctl fails for an inactive unit that is named. A pattern skips it. */
function refuseInactive(units: readonly UnitView[], given: readonly string[]): void {
  const inactive = units.filter(
    (unit) => unit.desired === "inactive" && !isStoppable(unit) && isNamed(unit, given),
  );
  if (inactive.length === 0) return;

  const names = inactive.map(({ name }) => name).join(", ");
  throw new FlotillaError("unit-inactive", `unable to stop ${names} in state inactive`, {
    hint: "nothing was stopped; omit the units that are not loaded",
  });
}

/** Names the machines that could not be reached, because global units may still run there. */
async function nameUnreached({ client }: Session, units: readonly UnitView[]): Promise<void> {
  const globals = units.filter(({ isGlobal }) => isGlobal).map(({ name }) => name);
  if (globals.length === 0) return;

  for (const machine of (await client.machines()).machines) {
    if (!isPresumedReachable(machine)) {
      tell(
        `Warning: ${callMachine(machine)} is unreachable; ${globals.join(", ")} will be stopped there when it reconnects`,
      );
    }
  }
}

const notes = {
  stop: `
Also stops a unit that systemd has started, such as the service of a socket.
systemd may start it again later. The command fails if a launched unit requires
the unit; name both. As with systemctl, the units that it pulled in keep
running. A note names those that no launched unit uses. A unit that is not
loaded is left as it is.

A service with a standby or backups is saved once more after it has stopped. The
command waits up to a minute for that, and warns if it fails.

The command does not wait for global units. They keep running on machines
where a launched unit requires them. A loaded unit that you select only by a
pattern or a project also keeps running if another unit requires it.`,
  unload: `
The command does not wait for global units. A unit that was only submitted
stays on its machine if another unit requires it, or if its timer, socket or
target is loaded.`,
  destroy: `
If a global unit cannot be stopped on an unreachable machine, a warning names
the machine. A pattern matches template units only if it contains '@.', so use
'*' '*@.*' to destroy all units. A unit can be inspected until it has stopped.

Data, volumes and backups are kept: see flotillactl data list. Directories that
were mounted from the pool are unmounted, and a note says where their files are.

With --keep-running, the service restarts once as a plain systemd unit of its
machine, together with its sockets, timers and mounts. It is down while its data
are copied from the pool to their usual paths. If the command is interrupted,
run it again. See docs/guides/adopt-and-leave.md.`,
};

/** Defines stop, unload or destroy. They differ in how far they take a unit back. */
export function define(command: Command): void {
  const verb = command.name() as keyof typeof goals;
  command
    .argument("[unit...]", "unit names, or quoted glob patterns such as 'app@*'")
    .addHelpText("after", notes[verb]);

  if (verb === "destroy") {
    const description = "leave the service enabled on its machine, with its data and configuration";
    command.addOption(new Option("--keep-running", description).conflicts("block"));
  }

  type Options = WaitOptions & { readonly keepRunning?: boolean };

  addWaitOptions(command).action(async (given: string[], options: Options, self: Command) => {
    const session = await openSession(self);
    if (options.keepRunning) return keepRunning(session, given, timeoutMsOf(options));

    const selected = isCalledFleetctl() ? await withoutUnknownUnits(session.client, given) : given;
    if (selected === undefined) {
      return;
    }

    const units =
      verb === "stop"
        ? await stopUnits(session, selected, { ...options, isStrict: isCalledFleetctl() })
        : await tellingOtherStops(session.client, () => runStopVerb(verb, selected, options, session));
    if (options.block) await (verb === "destroy" ? nameUnreached(session, units) : summarize(verb, units));
  });
}

/** fleetctl reports success even for an empty list. */
function summarize(verb: "stop" | "unload", units: readonly UnitView[]): void {
  const waited = units.filter(({ isGlobal }) => !isGlobal).map(nameOf);

  if (waited.length > 0 || isCalledFleetctl()) {
    tell(`Successfully ${verb === "stop" ? "stopped" : "unloaded"} units [${waited.join(" ")}].`);
  } else if (units.length === 0) {
    tell(`No unit was ${verb === "stop" ? "running" : "loaded"}.`);
  }
}
