import type { Command } from "commander";

/**
 * Every verb, in the order of the overview, with the line that the overview, the command's own help and the manual page have for it.
 * The file verbs/NAME.ts defines the rest.
 */
export const verbs: Readonly<Record<string, string>> = {
  submit: "give units to the cluster without placing them",
  load: "place units on machines without starting them, submitting them first if necessary",
  start: "start units, submitting and placing them first if necessary",
  apply: "make the units of a directory what the cluster runs, after showing what changes",
  diff: "show how the cluster and its machines differ from a directory",
  stop: "stop units, which stay loaded on their machines",
  restart: "stop units and start them again, where they are",
  rollback: "give a unit back what it ran with before, with one restart",
  move: "move a unit to another machine, with everything that has to be where it is",
  rebalance: "move groups so that the machines are used evenly, after showing which",
  scale: "run the instances 1 to N of a template",
  unload: "stop units and take them from their machines; the cluster keeps their files",
  destroy: "stop units and remove them from the cluster",
  cat: "print the file of a unit as it was submitted",
  status: "print what systemctl status says of units on their machines; exits 3 if one is not active",
  why: "explain a unit: why it is where it is, why not elsewhere, what it waits for, what happened last",
  ready: "tell whether each service would survive the loss of each machine now; exits 1 if one would not",
  journal: "print the journals of units from the machines they are on, in the order of time",
  ssh: "a shell, or a command, on a machine or where a unit is",
  "list-units": "list the state of all units that are on a machine, as systemd there reports it",
  "list-unit-files": "list the units that the cluster knows, with their desired and current state",
  "list-machines": "list the machines of the cluster",
  "list-volumes": "list the storage behind mounts, with its access mode, owner and state",
  volume: "volumes that drivers attach",
  machine: "the machines of the cluster",
  member: "the flotillads that agree on the cluster's state",
  events: "print what has happened in the cluster",
  top: "watch the cluster on one screen: what is wrong, machines, units, and what happens",
  history: "print where units were and why they left, or the contents that they ran with",
  ui: "open a page that shows the cluster live in your browser, until Ctrl-C",
  token: "bearer tokens for the API over TCP",
  render: "make a unit file from a template, for the cluster or for systemctl by hand",
  templates: "list the unit templates, or explain one and its parameters",
  bootstrap: "make machines a cluster over SSH, or bring one up to date; changes only what differs",
  cluster: "the clusters that were bootstrapped from here, and the current one",
  backup: "backups of the data of units: run, list, verify and restore them",
  data: "list, forget and delete the datasets of services, or accept a data loss",
  snapshot: "copies of the cluster's state, to restore it from",
  restore: "show how far the restore of a cluster has come",
  lease: "show or change how long an unreachable machine goes on with its exclusive units",
  "fd-forward": "connect stdin and stdout to a unix socket: the far end of a tunnel",
  completion: "print a script that completes commands, options and names in your shell",
  __complete: "what completion asks",
  version: "print the version and exit",
};

/** No list shows it, because it is for programs only. */
export const hiddenVerb = "__complete";
/** Their output may go on until the reader stops. */
export const endlessVerbs = ["journal", "ssh", "events", "top", "ui", "fd-forward"];
/** They need no cluster. */
export const localVerbs = [
  "render",
  "templates",
  "bootstrap",
  "cluster list",
  "cluster use",
  "cluster forget",
  "completion",
];

/** Adds the verb with its options and what it does. Its file is loaded only now, so that the start is quick. */
export async function addVerb(program: Command, name: string): Promise<void> {
  const { define }: { define(command: Command): void } = await import(`./verbs/${name}.ts`);
  define(program.command(name).description(verbs[name] ?? ""));
}
