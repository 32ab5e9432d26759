import { z } from "zod";
import { createProgram } from "../daemon/command-line.ts";
import { configSchema, defaultConfigPath } from "../daemon/config.ts";
import { describeCommand, describeOptions } from "./command-page.ts";
import { bold, entry, heading, type Page, paragraph, text } from "./roff.ts";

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
