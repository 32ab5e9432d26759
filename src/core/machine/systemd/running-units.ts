// Before a unit is installed or started, the leader asks whether the machine already runs one of that name. This file puts
// that question to systemd without loading any unit, and in few calls even for a thousand instances.

import pLimit from "p-limit";
import { combinePerTurn } from "../../../util/concurrency.ts";
import { hasCode } from "../../../util/error.ts";
import type { Bus } from "../dbus/bus.ts";
import type { Value } from "../dbus/value.ts";
import { listedStates, type RunningUnit, runningUnit } from "./unit-state.ts";

type CallManager = (member: string, ...args: (string | readonly string[])[]) => Promise<readonly Value[]>;

const RUNNING_STATES = ["active", "activating", "reloading"];
const CALLS_AT_ONCE = 100;

/** `@1.service` for `app@1.service`. All names of an instance end alike: see aliases in systemd.unit(5). */
const endingOf = (unit: string): string | undefined => /@.+/.exec(unit)?.[0];

export function createRunningSearch(
  bus: Bus,
  call: CallManager,
): (units: readonly string[]) => Promise<RunningUnit[]> {
  const inTurn = pLimit(CALLS_AT_ONCE);

  const runningEndings = combinePerTurn(async (endings: string[]) => {
    const patterns = endings.map((ending) => `*${ending}`);
    const running = listedStates(await call("ListUnitsByPatterns", RUNNING_STATES, patterns));
    return new Set(running.map(({ name }) => endingOf(name)));
  });

  const mayRun = async (unit: string): Promise<boolean> => {
    const ending = endingOf(unit);
    if (ending !== undefined && !(await runningEndings(ending)).has(ending)) return false;

    // A pattern would miss an alias, such as Debian's redis.service for redis-server.service.
    return inTurn(() => call("GetUnit", unit)).then(
      () => true,
      (error: unknown) => (hasCode(error, "systemd-no-such-unit") ? false : Promise.reject(error)),
    );
  };

  return async (units) => {
    const answers = await Promise.all(units.map(mayRun));
    const loaded = units.filter((_, index) => answers[index]);
    if (loaded.length === 0) return [];

    const states = listedStates(await call("ListUnitsByNames", loaded));
    const running = loaded.filter((_, index) => RUNNING_STATES.includes(states[index]?.active ?? ""));
    return Promise.all(running.map((name) => inTurn(() => runningUnit(bus, name))));
  };
}
