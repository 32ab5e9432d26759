// The manual pages are generated, so that they cannot drift from the program. This file builds their contents from the
// declarations of the commands, the daemon's configuration and the unit options.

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

/** An argument or option, and its meaning. */
type Term = readonly [name: string, meaning: string];

/** An option that at least this many commands describe alike is described only once. */
const COMMON_OPTION_USES = 3;

const subcommandsOf = (command: Command): Command[] =>
  command.commands.filter((child) => child.name() !== "help");

const optionsOf = (command: Command): Term[] =>
  command
    .createHelp()
    .visibleOptions(command)
    .filter(({ long }) => long !== "--help")
    .map((option) => [option.flags, command.createHelp().optionDescription(option)]);

const argumentsOf = (command: Command): Term[] =>
  command.registeredArguments
    .filter(({ description }) => description !== "")
    .map((argument) => [argument.name(), argument.description]);

const describeTerms = (terms: readonly Term[]): string[] => terms.flatMap((term) => entry(...term));

/** The most frequent meaning of each argument and option that several commands share. */
function commonTermsOf(program: Command): Map<string, string> {
  const commands = program.commands.flatMap((command) => [command, ...subcommandsOf(command)]);
  const terms = [...commands.flatMap(argumentsOf), ...commands.flatMap(optionsOf)];

  const uses = (name: string, meaning?: string): number =>
    terms.filter((term) => term[0] === name && term[1] === meaning).length;

  const common = new Map<string, string>();
  for (const [name, meaning] of terms) {
    if (uses(name, meaning) >= Math.max(COMMON_OPTION_USES, uses(name, common.get(name)))) {
      common.set(name, meaning);
    }
  }

  return common;
}

/** What a page says only once. */
interface Shared {
  /** The meanings in the page's section of common arguments and options. */
  readonly common: ReadonlyMap<string, string>;
  /** The first command that has each other option, by its flags and meaning, and each table of the help. */
  readonly firstUses: Map<string, string>;
}

const sharing = (common: ReadonlyMap<string, string> = new Map()): Shared => ({
  common,
  firstUses: new Map(),
});

const longFlagOf = ([flags]: Term): string => flags.replace(/^-\w, | .*/g, "");

/** An option that an earlier command describes alike refers to that command. */
function referToEarlier(options: readonly Term[], command: string, { firstUses }: Shared): Term[] {
  const byFirstUse = Map.groupBy(options, (option) => firstUses.getOrInsert(option.join("\n"), command));
  const references = [...byFirstUse]
    .filter(([first]) => first !== command)
    .map(([first, same]): Term => [same.map(longFlagOf).join(", "), `as for ${first}`]);

  return [...(byFirstUse.get(command) ?? []), ...references];
}

/** The help of a command, followed by that of its subcommands. */
function describeCommand(command: Command, parents: readonly string[], shared: Shared): string[] {
  const path = [...parents, command.name()];
  const name = path.join(" ");
  const isCommon = ([term, meaning]: Term): boolean => shared.common.get(term) === meaning;
  const isOwn = (term: Term): boolean => !isCommon(term);
  const flags = optionsOf(command).filter(isCommon).map(longFlagOf);

  const summary = command.description().replace(/^./, (letter) => letter.toUpperCase());
  return [
    subheading(`${name} ${command.usage()}`.trim()),
    ...paragraph(`${summary}.${flags.length === 0 ? "" : ` Accepts ${flags.join(", ")}.`}`),
    ...describeTerms(argumentsOf(command).filter(isOwn)),
    ...describeTerms(referToEarlier(optionsOf(command).filter(isOwn), name, shared)),
    ...helpFooter(command, name, shared),
    ...subcommandsOf(command).flatMap((child) => describeCommand(child, path, shared)),
  ];
}

/** Whether an example shows a format that the usage does not: the value of an option, a remote path or a redirection. */
const showsFormat = (example: string): boolean => / --[\w-]+ [^-]|:\/| > /.test(example);

/** The text that --help prints after its lists. Only paragraphs with indented lines keep their layout. */
function helpFooter(command: Command, name: string, { firstUses }: Shared): string[] {
  let shown = "";
  command.configureOutput({ writeOut: (part) => (shown += part) });
  command.outputHelp();

  const parts = shown.slice(command.helpInformation().length).trim().split("\n\n").filter(Boolean);
  return parts.flatMap((part) => {
    const lines = part.split("\n");
    if (lines[0] === "Examples:") {
      // A command with subcommands only repeats their examples.
      const examples = command.commands.length > 0 ? [] : lines.slice(1).filter(showsFormat);
      return examples.length === 0 ? [] : literal(examples);
    }

    if (!/^ /m.test(part)) return paragraph(part);
    return firstUses.getOrInsert(part, name) === name ? literal(lines) : [];
  });
}

const meanings: Readonly<Record<keyof typeof exitCodes, string>> = {
  ok: "Success, as each command defines it. With --no-block, the request was only accepted.",
  failed:
    "The command failed, or another command replaced or withdrew its request. The reason is printed on standard error.",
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
  const shared = sharing(commonTermsOf(program));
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
        "flotillactl deploys systemd units to a Flotilla cluster, reports their state, and manages the cluster. It has the commands and options of fleetctl, but fails for an unknown unit. When it is called as fleetctl, stop, unload and destroy skip unknown units instead.",
      ),
      ...paragraph(
        "Commands that take the names of submitted units also accept glob patterns such as 'app@*'. A command can be abbreviated to any unambiguous prefix, except for stop, unload, destroy, rollback, uninstall and all subcommands. Its --help shows more examples. A length of time is written as in systemd, such as 9s, 5m or 1h30m; a bare number is in the unit that the option names.",
      ),
      heading("options"),
      ...describeTerms(optionsOf(program)),
      heading("common arguments and options"),
      text("These have the following meanings, unless a command describes them itself."),
      ...describeTerms([...shared.common]),
      heading("commands"),
      ...program.commands.flatMap((command) => describeCommand(command, [], shared)),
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
      ...describeTerms(optionsOf(program)),
      heading("commands"),
      ...program.commands.flatMap((command) => describeCommand(command, ["flotillad"], sharing())),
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
  if (repeat === undefined) return "";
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

      ...paragraph(
        "In values, %n expands to the unit name, %N to the name without its type suffix, %p to the prefix before the @, and %i to the instance name. Units that require or activate each other form a group, which runs on one machine.",
      ),
      ...paragraph(
        "In [X-Flotilla], a TIME is a time span as in systemd.time(7), such as 90, 500ms or 1 hour 30min. A boolean is yes, true, on or 1, or else no, false, off or 0.",
      ),
      heading("[X-Fleet]"),
      text(
        "These options have the same meaning as in fleet. An unknown option causes a warning, and a misspelt one an error.",
      ),
      ...describe(fleetOptionTable),
      heading("[X-Flotilla]"),
      text(
        "An unknown option in this section is an error. So are one of these options in another section, and a misspelt name of the section. A unit that the cluster already has keeps running with such a line, but cannot be changed. The values of an option that may be repeated add up. Any other option takes one value: a second one in the same file is an error. A drop-in may override a value, and an empty value resets the option. A comment must be on its own line: after a value, it is an error.",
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
