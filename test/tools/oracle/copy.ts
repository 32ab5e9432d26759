// One copy of a scenario on the machine. A prefix on every unit name lets many copies run side by side. The copy's
// directory is in the rig's shared storage, so that the host can read the log and reach the sockets.
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import type { Rig } from "../rig/rig.ts";
import type { Scenario } from "./scenario.ts";

const UNIT_NAME = /(?<![\w@%./}-])[a-z]+(?=(@[\w%.]*)?\.(service|socket|timer|path|target|slice|mount)\b)/g;

export const probeBind = {
  from: fileURLToPath(new URL("probe.pl", import.meta.url)),
  to: "/usr/local/lib/probe.pl",
  isReadOnly: true,
};

export interface Copy {
  readonly scenario: Scenario;
  readonly prefix: string;
  /** Its directory, as the host sees it. */
  readonly directory: string;
  /** Adds the prefix to every unit name in the text. */
  qualify(text: string): string;
  /** The current text of one of the scenario's units. */
  textOf(name: string): string;
  /** Changes the unit's text to its next revision. */
  revise(name: string): void;
  /** What the processes have logged, without the prefix. */
  readLog(): string[];
}

export function createCopy({ storage }: Rig, scenario: Scenario, prefix: string): Copy {
  const directory = `${storage.directory}/oracle/${prefix}`;
  const onMachine = `${storage.mountPoint}/oracle/${prefix}`;
  const revisions = new Map<string, number>();
  const revisionOf = (name: string): number => revisions.get(name) ?? 1;
  const qualify = (text: string): string => text.replace(UNIT_NAME, `${prefix}$&`);

  mkdirSync(`${directory}/units`, { recursive: true });
  writeFileSync(`${directory}/log`, "");

  return {
    scenario,
    prefix,
    directory,
    qualify,
    textOf: (name) =>
      qualify(scenario.units[name] ?? scenario.hostUnits?.[name] ?? "")
        .replaceAll("{probe}", `/usr/bin/perl ${probeBind.to} {directory}/log`)
        .replaceAll("{revision}", String(revisionOf(name)))
        .replaceAll("{prefix}", prefix)
        .replaceAll("{directory}", onMachine),
    revise: (name) => void revisions.set(name, revisionOf(name) + 1),
    readLog: () => readFileSync(`${directory}/log`, "utf8").replaceAll(prefix, "").split("\n").slice(0, -1),
  };
}
