import { sleep, systemClock } from "../../../../src/util/clock.ts";
import { type Call, isGlobalUnit } from "./call.ts";

/** An attempt looks so often, for so long. */
const LOOK_EVERY_MS = 250;
const ATTEMPT_MS = 2_000;

/** fleetctl waits for ever by default; here it is given up after that. */
const FOR_EVER_ATTEMPTS = 5;

/** fleetctl would not come back. */
export class Hang extends Error {}

async function attempt(look: () => Promise<boolean>): Promise<boolean> {
  const endMs = systemClock.now() + ATTEMPT_MS;
  while (systemClock.now() < endMs) {
    if (await look()) return true;
    await sleep(systemClock, LOOK_EVERY_MS);
  }

  return false;
}

/** Waits for the state that the API tells of a unit, and says where it is then. */
export async function waitForState(
  call: Call,
  name: string,
  state: string,
  attempts: number,
): Promise<string | undefined> {
  let last = "unknown";

  const look = async (): Promise<boolean> => {
    const unit = await call.api.unit(name);

    // A global unit has no current state: what is desired of it counts.
    last = (unit && (isGlobalUnit(unit) ? unit.desiredState : unit.currentState)) ?? "";
    if (!unit || last !== state) return false;

    const where = unit.machineID === undefined ? "" : ` on ${await call.legend(unit.machineID)}`;
    call.out(`Unit ${name} ${unit.currentState ?? ""}${where}`);
    return true;
  };

  for (let done = 0; done < (attempts || FOR_EVER_ATTEMPTS); done++) {
    if (await attempt(look)) return undefined;
  }

  if (attempts === 0) throw new Hang(`${name} is ${last}, and fleetctl waits until it is ${state}`);
  return `timed out waiting for unit ${name} to report state ${state}`;
}

/** Waits for several units at once; tells whether all got there. */
export async function waitForStates(
  call: Call,
  names: readonly string[],
  state: string,
  what: string,
): Promise<boolean> {
  const attempts = call.attempts();
  if (attempts === undefined) {
    for (const name of names) call.out(`Triggered unit ${name} ${what}`);
    return true;
  }

  const errors = await Promise.all(names.map((name) => waitForState(call, name, state, attempts)));
  for (const error of errors) if (error !== undefined) call.err(`Error waiting for units: ${error}`);
  return errors.every((error) => error === undefined);
}

export async function waitUntilGone(call: Call, name: string): Promise<void> {
  for (let done = 0; done < FOR_EVER_ATTEMPTS; done++) {
    if (await attempt(async () => (await call.api.unit(name)) === undefined)) return;
  }

  throw new Hang(`${name} is still there, and fleetctl waits until it is gone`);
}

/** After a start: systemd has to say so, too. One attempt is all that a unit has. */
export async function waitForActive(call: Call, names: readonly string[]): Promise<boolean> {
  if (call.attempts() === undefined) {
    for (const name of names) call.out(`Triggered unit ${name} start`);
    return true;
  }

  const isActive = async (name: string): Promise<boolean> =>
    (await call.api.states()).some(
      (unit) =>
        unit.name === name && unit.systemdActiveState === "active" && unit.systemdLoadState === "loaded",
    );

  const seen = await Promise.all(names.map((name) => attempt(() => isActive(name))));
  const [missing] = names.filter((_, index) => !seen[index]);
  if (missing !== undefined) {
    call.err(`Error waiting for units: Failed to find an active unit ${missing} within 2s`);
  }

  return missing === undefined;
}
