import type { Command } from "commander";
import { z } from "zod";
import { wholeProgram } from "../cli/command.ts";
import { exitCodes } from "../cli/exit.ts";
import { enableFeatures, loadRoles } from "../core/feature.ts";
import { fleetOptionTable } from "../core/unit/fleet.ts";
import { flotillaOptions } from "../core/unit/flotilla.ts";
import type { DocumentedOption, FlotillaOption } from "../core/unit/option.ts";
import { createProgram } from "../daemon/command-line.ts";
import { configSchema, defaultConfigPath } from "../daemon/config.ts";
import { features, order } from "../features/list.ts";
import { bold, entry, heading, literal, type Page, paragraph, subheading, text } from "./roff.ts";

/** The help of a command, followed by that of its subcommands. */
function describeCommand(command: Command, parents: readonly string[] = []): string[] {
  const path = [...parents, command.name()];
  const own = [
    subheading(`${path.join(" ")} ${command.usage()}`.trim()),
    ...paragraph(`${command.description()}.`),
    ...command.registeredArguments
      .filter(({ description }) => description !== "")
      .flatMap((argument) => entry(argument.name(), argument.description)),
    ...describeOptions(command),
    ...helpFooter(command),
  ];
  const children = command.commands.filter((child) => child.name() !== "help");
  return [...own, ...children.flatMap((child) => describeCommand(child, path))];
}

const describeOptions = (command: Command): string[] =>
  command
    .createHelp()
    .visibleOptions(command)
    .filter(({ long }) => long !== "--help")
    .flatMap((option) => entry(option.flags, command.createHelp().optionDescription(option)));

/** The text that --help prints after its lists. */
function helpFooter(command: Command): string[] {
  let shown = "";
  command.configureOutput({ writeOut: (part) => (shown += part) });
  command.outputHelp();
  const words = shown.slice(command.helpInformation().length).trim();
  return words === "" ? [] : literal(words.split("\n"));
}

const meanings: Readonly<Record<keyof typeof exitCodes, string>> = {
  ok: "Success.",
  failed: "The command failed. The reason is printed on standard error.",
  usage: "The command line is invalid.",
  notActive: "status: a unit is not active.",
  unreachable: "No member could be reached.",
  noQuorum: "The cluster has no quorum or no leader.",
  timedOut: "The timeout expired. The operation continues in the background.",
  differs: "diff, apply --dry-run: the cluster differs from the directory.",
  interrupted: "The command was interrupted.",
};

export async function flotillactlPage(): Promise<Page> {
  const program = await wholeProgram();
  const codes = Object.entries(exitCodes) as [keyof typeof exitCodes, number][];
  return {
    name: "flotillactl",
    section: 1,
    summary: "run systemd units on a cluster of machines",
    body: [
      heading("synopsis"),
      `${bold("flotillactl")} [options] command [arguments]`,
      heading("description"),
      text(
        "flotillactl deploys systemd units to a Flotilla cluster, reports their state, and manages the cluster. It is compatible with scripts written for fleetctl.",
      ),
      ...paragraph(
        "Commands that take the names of submitted units also accept glob patterns such as 'app@*'. A command can be abbreviated to any unambiguous prefix.",
      ),
      heading("options"),
      ...describeOptions(program),
      heading("commands"),
      ...program.commands.flatMap((command) => describeCommand(command)),
      heading("exit status"),
      ...codes.flatMap(([name, code]) => entry(String(code), meanings[name])),
      heading("environment"),
      ...entry(
        "FLOTILLACTL_<OPTION>, FLEETCTL_<OPTION>",
        "Sets a global option. Write its name in upper case with underscores, for example FLOTILLACTL_CA_FILE. The command line takes precedence over FLOTILLACTL_ variables, which take precedence over FLEETCTL_ variables.",
      ),
      ...entry("NO_COLOR", "Disables colored output."),
      heading("see also"),
      text("flotilla.unit(5), flotillad(8), systemctl(1), systemd.unit(5)"),
    ],
  };
}

interface Described {
  readonly description?: string;
  readonly default?: unknown;
  readonly properties?: Readonly<Record<string, Described>>;
}

/** The keys of a table of the configuration, and below each those of the table that it holds. */
function describeKeys({ properties = {} }: Described, parent = ""): string[] {
  return Object.entries(properties).flatMap(([key, value]) => {
    const isTable = value.properties !== undefined;
    const usual = value.default === undefined || isTable ? "" : ` Default: ${JSON.stringify(value.default)}.`;
    return [
      ...entry(`${parent}${key}`, `${value.description ?? ""}${usual}`),
      ...(isTable ? describeKeys(value, `${key}.`) : []),
    ];
  });
}

export function flotilladPage(): Page {
  const program = createProgram();
  return {
    name: "flotillad",
    section: 8,
    summary: "member of a Flotilla cluster",
    body: [
      heading("synopsis"),
      `${bold("flotillad")} [options] [command]`,
      heading("description"),
      text(
        "flotillad runs one member of a cluster. One to five members replicate the cluster state with Raft. The leader schedules units on machines over SSH; the machines need only systemd and sshd. Without a configuration file, flotillad forms a single-member cluster. It is normally installed by flotillactl bootstrap and started by systemd.",
      ),
      heading("options"),
      ...describeOptions(program),
      heading("commands"),
      ...program.commands.flatMap((command) => describeCommand(command, ["flotillad"])),
      heading("configuration"),
      text(
        `${defaultConfigPath} is a TOML file. All top-level keys and tables are optional. If present, the listen table requires host, the dns table requires listen, and the tls table requires all three of its keys. A member that listens on the network also requires cluster and tls.`,
      ),
      ...describeKeys(z.toJSONSchema(configSchema, { io: "input" }) as Described),
      heading("environment"),
      ...entry(
        "FLOTILLAD_DEBUG",
        "If set to any value, enables debug logging of connections, operations on machines, and Raft.",
      ),
      heading("signals"),
      ...paragraph(
        "SIGTERM and SIGINT shut the member down gracefully. A leader transfers leadership first.",
      ),
      heading("see also"),
      text("flotillactl(1), flotilla.unit(5), systemd(1)"),
    ],
  };
}

const describe = (table: readonly DocumentedOption[]): string[] =>
  table.flatMap(({ name, value, meaning, formerly = [] }) => {
    const old = formerly.length === 0 ? "" : ` Formerly ${formerly.map((one) => `${one}=`).join(", ")}.`;
    return entry(`${name}=${value}`, `${meaning}${old}`);
  });

function describeRepeat({ repeat }: FlotillaOption): string {
  if (repeat === undefined) return "Takes one value.";
  return repeat === "adds" ? "May be repeated." : `May be repeated, once for each ${repeat.per}.`;
}

export async function unitPage(): Promise<Page> {
  enableFeatures(features, order);
  await loadRoles("options");
  return {
    name: "flotilla.unit",
    section: 5,
    summary: "options of units on a Flotilla cluster",
    body: [
      heading("description"),
      text(
        "Flotilla runs ordinary systemd units, so systemd.unit(5) and the related pages apply. Two additional sections, [X-Fleet] and [X-Flotilla], control scheduling and failover. systemd ignores them.",
      ),
      ...literal([
        "[Unit]",
        "Requires=mnt-data.mount",
        "After=mnt-data.mount",
        "[Service]",
        "ExecStart=/usr/bin/redis-server /etc/redis.conf",
        "[X-Fleet]",
        "MachineMetadata=disk=ssd",
        "[X-Flotilla]",
        "Exclusive=yes",
      ]),
      ...paragraph(
        "In values, %n expands to the unit name, %N to the name without its type suffix, %p to the prefix before the @, and %i to the instance name. Units that are linked by Requires=, BindsTo=, Requisite=, RequiresMountsFor= or MachineOf=, or by socket, timer or path activation, form a group. A group runs on one machine and moves as a whole.",
      ),
      ...paragraph(
        "In [X-Flotilla], a TIME is a time span as in systemd.time(7), such as 90, 500ms or 1 hour 30min. A boolean is yes, true, on or 1, or else no, false, off or 0.",
      ),
      heading("[X-Fleet]"),
      text("These options have the same meaning as in fleet. An unknown option causes a warning."),
      ...describe(fleetOptionTable),
      heading("[X-Flotilla]"),
      text(
        "An unknown option in this section is an error. The values of an option that may be repeated add up. Otherwise the last value counts, and causes a warning if it replaces one in the same file. A drop-in may override a value, and an empty value resets the option. A comment must be on its own line: after a value, it becomes part of the value, and causes a warning or an error.",
      ),
      ...describe(
        [...flotillaOptions().values()].map((one) => ({
          ...one,
          meaning: `${one.meaning} ${describeRepeat(one)}`,
        })),
      ),
      heading("see also"),
      text("flotillactl(1), systemd.unit(5), systemd.mount(5)"),
    ],
  };
}
