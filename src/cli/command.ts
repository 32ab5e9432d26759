import type { Command } from "commander";
import { enableFeatures, loadRoles } from "../core/feature.ts";
import { features } from "../features/list.ts";
import { examplesOf } from "./examples.ts";
import { addExamples } from "./help.ts";

declare module "../core/feature.ts" {
  interface Feature {
    readonly commands?: Readonly<Record<string, () => Promise<{ define(command: Command): void }>>>;
  }
}

/**
 * Every verb under its heading in the overview, with the line that the overview, the command's own help and the manual page have
 * for it. The file verbs/NAME.ts defines the rest, and examples.ts has its examples.
 */
export const verbGroups: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  "Deploy and run units:": {
    apply: "deploy a directory of units to the cluster",
    diff: "show pending changes and configuration drift",
    export: "write the cluster's units to a directory for apply",
    start: "start units, submitting and loading them if necessary",
    stop: "stop units and keep them loaded on their machines",
    restart: "restart units on their current machines",
    rollback: "roll a unit back to an earlier revision",
    rollout: "show or cancel rolling updates",
    scale: "set the number of instances of a template unit",
    move: "move a unit and its group to another machine",
    rebalance: "spread units evenly across the machines",
    submit: "upload units to the cluster without scheduling them",
    load: "schedule units on machines without starting them",
    unload: "stop and unschedule units, and keep their definitions",
    destroy: "stop units and remove them from the cluster",
  },
  "Monitor and troubleshoot:": {
    top: "show a live view of the cluster in the terminal",
    ui: "open the web UI in a browser",
    ready: "check that every service would survive a machine failure",
    why: "explain the state and placement of a unit",
    status: "show systemctl status for units",
    journal: "print the logs of units",
    events: "print the event log of the cluster",
    history: "show the placement or revision history of units",
    cat: "print the submitted files of units",
    ssh: "open a shell or run a command on a machine",
    "list-units": "list scheduled units with their systemd state",
    "list-unit-files": "list submitted units with their desired and current state",
    "list-machines": "list the machines of the cluster",
    "list-volumes": "list volumes with their access mode, owner and state",
  },
  "Manage data:": {
    switchover: "promote another instance of a replica set",
    backup: "create, list, verify and restore backups of service data",
    data: "manage the datasets of services on local disks",
    volume: "manage volumes that are attached by a driver",
  },
  "Manage the cluster:": {
    bootstrap: "create, update or upgrade a cluster over SSH",
    uninstall: "remove Flotilla from the machines, and keep the data",
    cluster: "show the cluster's status, or select another cluster",
    machine: "add, drain, reboot, fence and remove machines",
    member: "manage the members that replicate the cluster state",
    lease: "show or change the lease timeouts that govern failover",
    maintenance: "suspend fencing and failover for a time",
    token: "manage API tokens",
    snapshot: "save and inspect snapshots of the cluster state",
    restore: "track the restore of a cluster from a snapshot",
  },
  "Templates and tools:": {
    templates: "list the unit templates, or show a template's parameters",
    render: "generate a unit file from a template",
    completion: "print a shell completion script",
    "fd-forward": "connect stdin and stdout to a Unix socket (for --tunnel)",
    __complete: "print completions for the shell completion scripts",
    version: "print the version",
  },
};

export const verbs: Readonly<Record<string, string>> = Object.assign({}, ...Object.values(verbGroups));

/** No list shows it, because it is for programs only. */
export const hiddenVerb = "__complete";
/** Their output may go on until the reader stops. */
export const endlessVerbs = ["journal", "ssh", "events", "top", "ui", "fd-forward"];
/** They need no cluster. */
export const localVerbs = [
  "render",
  "templates",
  "bootstrap",
  "uninstall",
  "cluster list",
  "cluster use",
  "cluster forget",
  "completion",
];

/** Adds the verb as the overview lists it, without loading its file. */
export function listVerb(program: Command, name: string): Command {
  const group = Object.keys(verbGroups).find((heading) => verbGroups[heading]?.[name]);
  return program
    .command(name)
    .description(verbs[name] ?? "")
    .helpGroup(group ?? "");
}

/** Adds the verb with its options and what it does. Its file is loaded only now, so that the start is quick. */
export async function addVerb(program: Command, name: string): Promise<void> {
  enableFeatures(features);
  await loadRoles("options");
  const { define }: { define(command: Command): void } = await (features
    .find(({ commands }) => commands?.[name])
    ?.commands?.[name]?.() ?? import(`./commands/${name}.ts`));
  const verb = listVerb(program, name);
  define(verb);
  addExamples(verb, examplesOf(name));
  for (const child of verb.commands) addExamples(child, examplesOf(`${name} ${child.name()}`));
}
