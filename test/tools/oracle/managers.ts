// Carries out the steps of a scenario, either with systemctl or with flotillactl. scenario.ts has the correspondence.

import { writeFileSync } from "node:fs";
import { connect } from "node:net";
import pLimit from "p-limit";
import type { Client } from "../../../src/api/client/client.ts";
import type { UnitView } from "../../../src/api/contract/unit.ts";
import type { Machine } from "../rig/rig.ts";
import type { Flotillactl, Result } from "./client.ts";
import type { Copy } from "./copy.ts";
import { deploysOwnUnits, isTemplate, parseStep, type Step } from "./scenario.ts";

export interface Manager {
  install(copies: readonly Copy[]): Promise<void>;
  /** Performs a step. A change of leader is left to the caller, because it concerns all copies. */
  perform(copy: Copy, step: Step): Promise<Result>;
}

const TIMEOUT_S = 120;
const LIST_ATTEMPTS = 5;
const done: Result = { isSuccess: true, output: "" };

/** systemd sends every signal to every waiting systemctl, so many at once would overwhelm it. */
const inTurn = pLimit(8);

/** The default of 25 s is too short when all scenarios share one busy systemd. */
const BUS_TIMEOUT = "SYSTEMD_BUS_TIMEOUT=60";

const systemctl = (machine: Machine, ...args: string[]): Promise<Result> =>
  inTurn(() => machine.exec("env", BUS_TIMEOUT, "systemctl", ...args)).then(
    (output) => ({ isSuccess: true, output }),
    (error: Error) => ({ isSuccess: false, output: error.message }),
  );

/** A member that a busy host has kept waiting may time out a connection, so the question is repeated. */
export async function listUnits(client: Client): Promise<UnitView[]> {
  for (let attempt = 1; ; attempt++) {
    try {
      return (await client.units()).units;
    } catch (error) {
      if (attempt === LIST_ATTEMPTS) {
        throw error;
      }
    }
  }
}

function isAnswered(path: string): Promise<Result> {
  return new Promise((resolve) => {
    const socket = connect(path);

    const finish = (isSuccess: boolean, output: string): void => {
      socket.destroy();
      resolve({ isSuccess, output });
    };

    socket.setTimeout(TIMEOUT_S * 1000, () => finish(false, "no answer"));
    socket.once("data", () => finish(true, ""));
    socket.once("end", () => finish(false, "closed without an answer"));
    socket.once("error", ({ message }) => finish(false, message));
  });
}

/** Performs a step that is the same for both managers. */
async function performOnMachine(machine: Machine, copy: Copy, step: Step): Promise<Result> {
  const { verb, words } = parseStep(copy.qualify(step));
  switch (verb) {
    case "systemctl":
      return systemctl(machine, ...words);
    case "crash":
    case "finish": {
      // If the unit is down, the status depends on whether systemd has unloaded it yet. The log shows the effect.
      const signal = verb === "crash" ? "USR1" : "USR2";
      return { ...(await systemctl(machine, "kill", `--signal=${signal}`, ...words)), isSuccess: true };
    }
    case "connect":
      return isAnswered(`${copy.directory}/socket`);
    case "touch":
      writeFileSync(`${copy.directory}/trigger`, "");
      return done;
    default:
      throw new Error(`${copy.scenario.name}: unknown step "${step}"`);
  }
}

/** Where systemd finds the units that Flotilla does not manage. */
export const plainUnitsOnMachine = "/usr/local/lib/systemd/system";

export function writeUnits(directory: string, copy: Copy, names: readonly string[]): string[] {
  return names.map((name) => {
    const path = `${directory}/${copy.qualify(name)}`;
    writeFileSync(path, copy.textOf(name));
    return path;
  });
}

/** A user would enable a unit with an [Install] section. */
const enabledUnits = (copy: Copy): string[] =>
  Object.keys(copy.scenario.units)
    .filter((name) => copy.textOf(name).includes("[Install]"))
    .map(copy.qualify);

/** `directory` is bound to `plainUnitsOnMachine`. */
export function plainSystemd(machine: Machine, directory: string): Manager {
  // The steps of a round begin together, so that their changes can share one reload.
  let nextReload: Promise<string> | undefined;

  const reload = (): Promise<string> =>
    (nextReload ??= new Promise(setImmediate).then(() => {
      nextReload = undefined;
      return machine.exec("systemctl", "daemon-reload");
    }));

  const perform: Manager["perform"] = async (copy, step) => {
    const { verb, words } = parseStep(step);
    const names = words.map((name) => copy.qualify(name).replace("@.", "@*."));
    switch (verb) {
      case "start":
      case "stop":
      case "restart":
        return systemctl(machine, verb, ...names);
      case "deploy":
        return systemctl(machine, "start", ...names);
      case "release":
      case "replace":
        words.forEach(copy.revise);
        writeUnits(directory, copy, words);
        await reload();
        return systemctl(machine, verb === "release" ? "try-restart" : "restart", ...names);
      case "leader":
        return words.length === 0 ? done : perform(copy, words.join(" "));
      default:
        return performOnMachine(machine, copy, step);
    }
  };

  return {
    perform,
    install: async (copies) => {
      for (const copy of copies) {
        writeUnits(directory, copy, Object.keys({ ...copy.scenario.units, ...copy.scenario.hostUnits }));
      }

      const enabled = copies.flatMap(enabledUnits);
      if (enabled.length > 0) {
        await machine.exec("systemctl", "enable", "--runtime", "--no-reload", ...enabled);
      }

      await reload();
    },
  };
}

/** `host` manages the scenarios' `hostUnits`. */
export function flotilla(client: Client, machine: Machine, flotillactl: Flotillactl, host: Manager): Manager {
  const expect = async (...args: string[]): Promise<void> => {
    const { isSuccess, output } = await flotillactl(...args);
    if (!isSuccess) {
      throw new Error(`flotillactl ${args[0]} failed:\n${output}`);
    }
  };

  /** Without `keepsStates`, `apply` chooses the desired states. */
  const apply = async (copy: Copy, keepsStates: boolean, options: readonly string[]): Promise<Result> => {
    const all = keepsStates ? await listUnits(client) : [];
    const units = all.filter(({ name }) => name.startsWith(copy.prefix) && !isTemplate(name));

    const inState = (state: string): string =>
      JSON.stringify(units.filter(({ desired }) => desired === state).map(({ name }) => name));

    const settings = `owns = ["${copy.prefix}*"]\nstart = ${inState("launched")}\nload = ${inState("loaded")}\n`;

    writeFileSync(`${copy.directory}/units/flotilla.toml`, settings);
    return flotillactl("apply", `${copy.directory}/units`, ...options);
  };

  const perform = async (copy: Copy, step: Step, options = [`--timeout=${TIMEOUT_S}`]): Promise<Result> => {
    const { verb, words } = parseStep(step);
    switch (verb) {
      case "start":
      case "stop":
      case "restart":
        return flotillactl(verb, ...options, ...words.map(copy.qualify));
      case "deploy":
        return apply(copy, false, options);
      case "release":
      case "replace": {
        words.forEach(copy.revise);
        const files = writeUnits(`${copy.directory}/units`, copy, words);
        return verb === "release"
          ? apply(copy, true, options)
          : flotillactl("start", "--replace", ...options, ...files);
      }
      case "leader":
        return words.length === 0 ? done : perform(copy, words.join(" "), ["--no-block"]);
      default:
        return performOnMachine(machine, copy, step);
    }
  };

  return {
    perform,
    install: async (copies) => {
      await host.install(copies.map((copy) => ({ ...copy, scenario: { ...copy.scenario, units: {} } })));

      const files = copies.flatMap((copy) => {
        const written = writeUnits(`${copy.directory}/units`, copy, Object.keys(copy.scenario.units));
        return deploysOwnUnits(copy.scenario) ? [] : written;
      });

      if (files.length > 0) {
        await expect("submit", ...files);
        await expect("load", ...files.filter((file) => !isTemplate(file)));
      }
    },
  };
}
