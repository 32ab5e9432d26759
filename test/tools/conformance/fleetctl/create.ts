import { existsSync, readFileSync } from "node:fs";
import { basename, dirname, join, resolve } from "node:path";
import type { Unit } from "./api.ts";
import { type Call, nameOf, optionsOf, withType } from "./call.ts";
import { type Option, readUnitFile, writeUnitFile } from "./unit-file.ts";
import { waitForState } from "./wait.ts";

/** Which states --replace may leave behind, by command. */
const replaceable: Readonly<Record<string, readonly string[]>> = {
  submit: ["inactive"],
  load: ["inactive", "loaded"],
  start: ["inactive", "loaded", "launched"],
};

const templateOf = (name: string): string | undefined => {
  const [, prefix, type] = /^([^@]+@)[^.]+(\..+)$/.exec(name) ?? [];
  return prefix === undefined ? undefined : `${prefix}${type}`;
};

/** Gives the cluster what it does not know yet, and waits until each is inactive. */
export async function createUnits(call: Call, args: readonly string[]): Promise<void> {
  const created: string[] = [];
  for (const arg of args.map(withType)) {
    const name = nameOf(arg);
    const known = await call.api.unit(name);
    if (known && !isReplaced(call, arg, known)) continue;

    await call.api.set({ name, options: (await findOptions(call, arg)).map(withoutEmpty) });
    created.push(name);
  }

  const attempts = Number(call.value("block-attempts", "0"));
  const errors = await Promise.all(created.map((name) => waitForState(call, name, "inactive", attempts)));
  const [first] = errors.filter((error) => error !== undefined);
  if (first !== undefined) throw new Error(`One or more errors creating units: ${first}`);
}

const withoutEmpty = ({ value, ...option }: Option): Partial<Option> =>
  value === "" ? option : { ...option, value };

function isReplaced(call: Call, arg: string, known: Unit): boolean {
  const file = localFile(call, arg);
  const isReplacing = call.has("replace");
  if (file === undefined && isReplacing) {
    throw new Error(`error Unit ${arg} does not seem to be a template unit`);
  }

  const isSame = file === undefined || writeUnitFile(file) === writeUnitFile(optionsOf(known));
  if (!isReplacing) {
    if (!isSame) {
      call.err(
        `WARNING: Unit ${known.name} in registry differs from local unit file ${arg}. Add --replace to override.`,
      );
    }

    return false;
  }

  if (isSame) {
    call.out(`Found same Unit(${known.name}) in Registry, nothing to do`);
    return false;
  }

  const state = known.desiredState ?? "";
  if (replaceable[call.verb]?.includes(state)) return true;

  call.err(`Warning: can not replace Unit(${known.name}) in state '${state}', use the appropriate command`);
  return false;
}

/** The file that was named, or the template that it would be an instance of. */
function localFile(call: Call, arg: string): Option[] | undefined {
  const template = templateOf(basename(arg));
  const paths = [arg, ...(template === undefined ? [] : [join(dirname(arg), template)])];
  const path = paths.map((each) => resolve(call.place.directory, each)).find(existsSync);
  return path === undefined ? undefined : readUnitFile(readFileSync(path, "utf8"));
}

async function findOptions(call: Call, arg: string): Promise<readonly Option[]> {
  const path = resolve(call.place.directory, arg);
  if (existsSync(path)) return readUnitFile(readFileSync(path, "utf8"));

  const template = templateOf(nameOf(arg));
  if (template === undefined) {
    throw new Error(`unable to find Unit(${nameOf(arg)}) in Registry or on filesystem`);
  }

  const known = await call.api.unit(template);
  const options = known ? optionsOf(known) : localFile(call, arg);
  if (options) return options;

  throw new Error(
    `failed getting Unit(${arg}) from template: unable to find template Unit(${template}) in Registry or on filesystem`,
  );
}
