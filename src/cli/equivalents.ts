// People who know Docker or Kubernetes try their commands, such as `up` or `drain`. This file answers them with the command
// of flotillactl that does the same.

import { usageError } from "./exit.ts";

/** Commands that users know from other programs, with what to run instead. */
const equivalents: ReadonlyMap<string, string> = new Map([
  ["up", "to deploy or update the project in this directory, run flotillactl apply ."],
  ["down", "run flotillactl stop PROJECT, or flotillactl destroy PROJECT to remove it; both keep its data"],
  ["pull", "to deploy the newest images of the project in this directory, run flotillactl apply --pull ."],
  ["stats", "flotillactl ps shows the CPU and memory that each service uses"],
  [
    "config",
    "flotillactl render compose.yaml prints the units of a project, and flotillactl diff . compares them with the cluster",
  ],
  ["machine list", "run flotillactl list-machines"],
  [
    "volume list",
    "run flotillactl data list for the volumes of projects and other local data, or flotillactl list-volumes for network storage",
  ],
]);

/** With --help, these show the overview like any unknown command, because scripts may rely on its status 0. */
const helpedEquivalents: ReadonlyMap<string, string> = new Map([
  ["deploy", "to deploy the units or the project in a directory, run flotillactl apply DIRECTORY"],
  ["drain", "to move all units off a machine, run flotillactl machine drain MACHINE"],
  ["undrain", "to let a machine take units again, run flotillactl machine undrain MACHINE"],
  [
    "reboot",
    "run flotillactl machine reboot MACHINE, or flotillactl cluster reboot for all machines in turn",
  ],
]);

/** `words` begin with the command. @throws FlotillaError `usage` that names the equivalent of another program's command */
export function refuseForeignCommand([first = "", second = ""]: readonly string[], isHelp: boolean): void {
  for (const name of [first, `${first} ${second}`]) {
    const hint =
      equivalents.get(name.replace(/ ls$/, " list")) ?? (isHelp ? undefined : helpedEquivalents.get(name));
    if (hint !== undefined) throw usageError(`unknown command '${name}'`, hint);
  }
}
