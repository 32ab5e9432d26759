import type { Unit } from "./api.ts";
import { type Call, isGlobalUnit, nameOf } from "./call.ts";
import { createUnits } from "./create.ts";
import { waitForActive, waitForStates, waitUntilGone } from "./wait.ts";

type Run = (call: Call, args: readonly string[]) => Promise<number>;

/** Those of the named units that the cluster has; the others are passed over. */
async function findUnits(call: Call, args: readonly string[]): Promise<Unit[]> {
  const units = await call.api.units();
  return args.flatMap((arg) => units.find(({ name }) => name === nameOf(arg)) ?? []);
}

async function create(call: Call, args: readonly string[]): Promise<boolean> {
  try {
    await createUnits(call, args);
    return true;
  } catch (error) {
    if (!(error instanceof Error) || error.constructor !== Error) throw error;
    call.fail(`Error creating units: ${error.message}`);
    return false;
  }
}

/** Desires a state of units, one after another, and waits for those that had another. */
async function bring(call: Call, args: readonly string[], state: string): Promise<string[] | undefined> {
  if (!(await create(call, args))) return undefined;

  const triggered: Unit[] = [];
  for (const name of args.map(nameOf)) {
    const unit = await call.api.unit(name);
    if (!unit) return void call.fail(`Error ${call.verb}ing units: unable to find unit ${name}`);
    if (unit.desiredState === state) continue;

    await call.api.set({ name, desiredState: state });
    triggered.push(unit);
  }

  for (const unit of triggered) {
    if (isGlobalUnit(unit)) call.out(`Triggered global unit ${unit.name} ${call.verb}`);
  }

  const waiting = triggered.filter((unit) => !isGlobalUnit(unit)).map(({ name }) => name);
  return (await waitForStates(call, waiting, state, call.verb)) ? waiting : undefined;
}

const submit: Run = async (call, args) => ((await create(call, args)) ? 0 : 1);
const load: Run = async (call, args) => ((await bring(call, args, "loaded")) ? 0 : 1);

const start: Run = async (call, args) => {
  const started = await bring(call, args, "launched");
  return started && (await waitForActive(call, started)) ? 0 : 1;
};

/** `stop` passes over what is loaded, and `unload` what is to be inactive. */
const lower =
  (state: string, done: string): Run =>
  async (call, args) => {
    const waiting: string[] = [];
    const units = await findUnits(call, args);
    if (units.length === 0) call.err("Units not found in registry");

    for (const unit of units) {
      const { name } = unit;
      const isWaitedFor = !isGlobalUnit(unit);
      if (isWaitedFor && call.verb === "stop" && unit.currentState === "inactive") {
        return call.fail(`Unable to stop unit ${name} in state inactive`);
      }

      if (isWaitedFor && (call.verb === "stop" ? unit.currentState : unit.desiredState) === state) continue;

      await call.api.set({ name, desiredState: state });
      if (isWaitedFor) waiting.push(name);
      else call.out(`Triggered global unit ${name} ${call.verb}`);
    }

    if (!(await waitForStates(call, waiting, state, call.verb))) return 1;
    if (units.length > 0) call.err(`Successfully ${done} units [${waiting.join(" ")}].`);
    return 0;
  };

/** It waits until the unit is launched also after it has asked for the stop. */
const restart: Run = async (call, args) => {
  const units = await findUnits(call, args);
  if (!(await create(call, args))) return 1;

  for (const unit of units.filter((each) => !isGlobalUnit(each))) {
    const { name, currentState } = unit;
    if (currentState === "inactive") {
      call.err(`Unable to restart unit ${name} in state inactive`);
      continue;
    }

    for (const state of currentState === "loaded" ? ["launched"] : ["loaded", "launched"]) {
      await call.api.set({ name, desiredState: state });
      if (!(await waitForStates(call, [name], "launched", "restart"))) return 1;
    }
  }

  const machines = units.some(isGlobalUnit) ? await call.api.machines() : [];
  for (const { name } of units.filter(isGlobalUnit)) {
    for (const { id } of machines) if ((await call.runOn(id, `systemctl restart ${name}`)) !== 0) return 1;
  }

  return 0;
};

/** Only with --no-block it waits until the unit is gone. */
const destroy: Run = async (call, args) => {
  const units = await findUnits(call, args);
  if (units.length === 0) call.err("Units not found in registry");

  for (const { name } of units) {
    await call.api.destroy(name);
    if (call.has("no-block")) await waitUntilGone(call, name);
    call.out(`Destroyed ${name}`);
  }

  return 0;
};

/** Runs a command where a unit is; of a global unit there is nothing to see. */
const where =
  (state: string, command: (call: Call, name: string) => string): Run =>
  async (call, args) => {
    for (const name of args.map(nameOf)) {
      const unit = await call.api.unit(name);
      if (!unit) return call.fail(`Unit ${name} does not exist.`);
      if (isGlobalUnit(unit)) continue;
      if (unit.currentState === "inactive") return call.fail(`Unit ${name} does not appear to be ${state}.`);

      const status = await call.runOn(unit.machineID, command(call, name));
      if (status !== 0) return status;
    }

    return 0;
  };

export const commands: Readonly<Record<string, Run>> = {
  submit,
  load,
  start,
  stop: lower("loaded", "stopped"),
  unload: lower("inactive", "unloaded"),
  restart,
  destroy,
  status: where("loaded", (_, name) => `systemctl status -l ${name}`),
  journal: where(
    "running",
    (call, name) => `journalctl --unit ${name} --no-pager -n ${call.value("lines", "10")} --output short`,
  ),
  /** The machine of a unit. */
  ssh: (call, [unit = "", ...words]) => where("running", () => words.join(" "))(call, [unit]),
};
