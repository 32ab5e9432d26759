// Newcomers mistype a command, or try one of Docker, Kubernetes or systemctl, such as `up` or `drain`. This file answers
// an unknown command with the one that they probably want.

import type { Command } from "commander";
import type { FlotillaError } from "../util/error.ts";
import { isMisspelt } from "../util/similar.ts";
import { usageError } from "./exit.ts";

/** Commands that users know from other programs, with what to run instead. `*` stands for any subcommand. */
export const equivalents: Readonly<Record<string, string>> = {
  up: "to deploy or update the project in this directory, run flotillactl apply .",
  down: "run flotillactl stop PROJECT, or flotillactl destroy PROJECT to remove it; both keep its data",
  pull: "to deploy the newest images of the project in this directory, run flotillactl apply --pull .",
  stats: "flotillactl ps shows the CPU and memory that each service uses",
  config:
    "flotillactl render compose.yaml prints the units of a project, and flotillactl diff . compares them with the cluster",
  "deploy|create|upload":
    "to deploy the units or the project in a directory, run flotillactl apply DIRECTORY",
  install:
    "to install Flotilla on machines, run flotillactl init HOST... and flotillactl bootstrap cluster.toml; to deploy a service, run flotillactl apply DIRECTORY",
  "upgrade|update":
    "to release changed services, run flotillactl apply DIRECTORY; to upgrade Flotilla, run flotillactl bootstrap cluster.toml with the new version",
  "rm|remove|delete":
    "to remove a service, run flotillactl destroy UNIT, which keeps its data; for a machine, run flotillactl machine remove MACHINE",
  enable: "run flotillactl start UNIT; a started unit also starts after a reboot",
  "disable|kill": "run flotillactl stop UNIT; it stays stopped after a reboot",
  reload: "to release changed files, run flotillactl apply DIRECTORY; otherwise run flotillactl restart UNIT",
  "ls|get|service|services|unit|units":
    "flotillactl ps lists the services, and flotillactl machine list the machines",
  "inspect|describe":
    "flotillactl why UNIT explains the state of a unit, and flotillactl cat UNIT prints its file",
  "node|nodes|machines": "run flotillactl machine list",
  "secret|secrets":
    "name the file with Secret= in the unit's [X-Flotilla] section, or under secrets in a Compose file, and run flotillactl apply DIRECTORY",
  failover:
    "failover is automatic, and flotillactl ready checks that it would work; to move a service now, run flotillactl move UNIT",
  "port-forward": "run flotillactl forward UNIT PORT",
  drain: "to move all units off a machine, run flotillactl machine drain MACHINE",
  undrain: "to let a machine take units again, run flotillactl machine undrain MACHINE",
  reboot:
    "run flotillactl machine reboot MACHINE, or flotillactl machine reboot --rolling for all machines in turn",
  "rollout undo": "to return to the former revision, run flotillactl rollback UNIT",
  "volume list|volume ls":
    "run flotillactl data list for the volumes of projects and other local data, or flotillactl list-volumes for network storage",
  "restore *": "to restore the data of a service, run flotillactl backup restore SERVICE",
  "snapshot list|snapshot ls": "flotillactl backup list SERVICE lists the snapshots of a service's data",
};

const equivalentOf = (name: string): string | undefined =>
  Object.entries(equivalents).find(([names]) => names.split("|").includes(name))?.[1];

/** Suggests the names of which the word is a misspelling. */
export function didYouMean(word: string, names: readonly string[]): string | undefined {
  const meant = names.filter((name) => isMisspelt(word, name));
  return meant.length > 0 ? `did you mean ${meant.join(" or ")}?` : undefined;
}

export const hintForCommand = (word: string, names: readonly string[]): string =>
  equivalentOf(word) ?? didYouMean(word, names) ?? "flotillactl help --all lists the commands";

/** Makes a command with subcommands list them after a wrong one. */
export function explainWrongSubcommands(parent: Command): void {
  const errorFor = (word: string): FlotillaError => {
    const names = parent.commands.map((child) => child.name());
    const given = `${parent.name()} ${word}`;
    const advice = equivalentOf(given) ?? didYouMean(word, names) ?? equivalentOf(`${parent.name()} *`);
    return usageError(
      `unknown command '${given}'; the subcommands of ${parent.name()} are: ${names.join(", ")}`,
      advice ?? `flotillactl help ${parent.name()} describes them`,
    );
  };

  parent.on("command:*", ([word = ""]: readonly string[]) => {
    throw errorFor(word);
  });

  // Commander gives a wrong subcommand to the default one, as an argument.
  parent.hook("preSubcommand", ({ args }, child) => {
    const [word = child.name()] = args;
    const words = args.slice(0, child.registeredArguments.length + 1).filter((arg) => !arg.startsWith("-"));
    if (word !== child.name() && words.length > child.registeredArguments.length) throw errorFor(word);
  });
}
