import { formatTable } from "../../../../src/cli/output/table.ts";
import { type Call, isGlobalUnit, nameOf, optionsOf } from "./call.ts";
import { hashOf, writeUnitFile } from "./unit-file.ts";

function print(call: Call, header: string, rows: readonly (readonly string[])[]): number {
  const all = call.has("no-legend") ? rows : [header.split(" "), ...rows];
  for (const line of formatTable(all)) call.out(line);
  return 0;
}

const inOrder = <Item>(items: readonly Item[], key: (item: Item) => string): Item[] =>
  [...items].sort((a, b) => (key(a) < key(b) ? -1 : 1));

export async function listUnits(call: Call): Promise<number> {
  const rows: string[][] = [];
  for (const unit of inOrder(await call.api.states(), ({ name, machineID }) => `${name} ${machineID}`)) {
    rows.push([unit.name, await call.legend(unit.machineID), unit.systemdActiveState, unit.systemdSubState]);
  }

  return print(call, "UNIT MACHINE ACTIVE SUB", rows);
}

export async function listUnitFiles(call: Call): Promise<number> {
  const rows: string[][] = [];
  for (const unit of inOrder(await call.api.units(), ({ name }) => name)) {
    const hash = hashOf(optionsOf(unit));
    const { name, desiredState = "-", currentState = "-", machineID } = unit;
    const place = isGlobalUnit(unit) ? ["-", "global"] : [currentState, await call.legend(machineID)];
    rows.push([name, call.has("full") ? hash : hash.slice(0, 7), desiredState, ...place]);
  }

  return print(call, "UNIT HASH DSTATE STATE TARGET", rows);
}

export async function listMachines(call: Call): Promise<number> {
  const rows = inOrder(await call.api.machines(), ({ id }) => id).map(({ id, primaryIP, metadata = {} }) => [
    call.has("full") ? id : `${id.slice(0, 8)}...`,
    primaryIP,
    Object.entries(metadata)
      .map((pair) => pair.join("="))
      .sort()
      .join(",") || "-",
  ]);

  return print(call, "MACHINE IP METADATA", rows);
}

export async function cat(call: Call, [arg = ""]: readonly string[]): Promise<number> {
  const unit = await call.api.unit(nameOf(arg));
  if (!unit) return call.fail(`Unit ${nameOf(arg)} not found`);

  for (const line of writeUnitFile(optionsOf(unit)).replace(/\n$/, "").split("\n")) call.out(line);
  return 0;
}
