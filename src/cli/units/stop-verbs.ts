import type { UnitView } from "../../api/contract/unit.ts";
import { FlotillaError } from "../../util/error.ts";
import { timeoutMsOf, type WaitOptions } from "../arguments/change-options.ts";
import { parseUnitArgument } from "../arguments/unit-args.ts";
import { tellOnInterrupt } from "../interruption.ts";
import { callOnTerminal } from "../output/machine-name.ts";
import { print } from "../output/terminal.ts";
import type { Session } from "../session.ts";
import { selectUnits } from "./selection.ts";
import { shortfallError } from "./shortfall.ts";
import { waitForUnits } from "./wait.ts";

/** What each verb asks for, and what it waits for. */
const aims = {
  stop: { desired: "loaded", goal: "stopped" },
  unload: { desired: "inactive", goal: "inactive" },
  destroy: { desired: undefined, goal: "gone" },
} as const;

/** Returns the units that reached the goal, as they were before. Units that were not waited for are left out. */
export async function runStopVerb(
  verb: keyof typeof aims,
  given: readonly string[],
  options: WaitOptions,
  session: Session,
): Promise<UnitView[]> {
  const { client } = session;
  const { desired, goal } = aims[verb];
  const found = await selectUnits(client, given);
  if (verb === "stop") refuseInactive(found, given);
  const units = found.filter((unit) => verb === "destroy" || isHigher(unit, verb));
  if (units.length === 0) return [];
  const names = units.map(({ name }) => name);
  const asked = `the request to ${verb} ${names.join(", ")}`;
  const request = desired ? client.desire({ names, desired }) : client.destroy({ names });
  await tellOnInterrupt(`${asked} may already have been sent`, request);

  // A global mount runs on where a unit needs it, so there is no state to wait for.
  const isWaitedFor = ({ isGlobal }: UnitView) => options.block && (verb === "destroy" || !isGlobal);
  for (const unit of units)
    if (!isWaitedFor(unit))
      print(
        verb === "destroy"
          ? `Destroyed ${unit.name}`
          : `Triggered ${unit.isGlobal ? "global " : ""}unit ${unit.name} ${verb}`,
      );
  const waited = units.filter(isWaitedFor);
  const timeoutMs = timeoutMsOf(options);
  const waiting = waitForUnits(session, {
    names: waited.map(({ name }) => name),
    goal,
    timeoutMs,
    isPatient: true,
    onReached: (name, unit) => {
      if (verb === "destroy") print(`Destroyed ${name}`);
      else print(`Unit ${name} ${unit?.machine ? `loaded on ${callOnTerminal(unit.machine)}` : "inactive"}`);
    },
  });
  const shortfalls = await tellOnInterrupt(`${asked} is still being processed`, waiting);
  if (shortfalls.length > 0) throw shortfallError(shortfalls, timeoutMs);
  return waited;
}

/** Whether the unit's desired state is above the one that the verb asks for. */
const isHigher = ({ desired }: UnitView, verb: "stop" | "unload"): boolean =>
  desired === "launched" || (desired === "loaded" && verb === "unload");

/** An inactive unit is an error only if it was named. A pattern skips it. */
function refuseInactive(units: readonly UnitView[], given: readonly string[]): void {
  const isNamed = ({ name }: UnitView) => given.some((one) => parseUnitArgument(one).name === name);
  const inactive = units.filter((unit) => unit.desired === "inactive" && isNamed(unit));
  if (inactive.length === 0) return;
  const names = inactive.map(({ name }) => name).join(", ");
  throw new FlotillaError("unit-inactive", `unable to stop ${names} in state inactive`, {
    hint: "nothing was stopped; omit the units that are not loaded",
  });
}
