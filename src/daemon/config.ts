import { existsSync } from "node:fs";
import { z } from "zod";
import { LOCAL_SOCKET } from "../api/client/endpoint.ts";
import { webhookSettings } from "../bootstrap/webhook-settings.ts";
import { parseListen } from "../dns/listen.ts";
import { defaultZone } from "../dns/zone.ts";
import { describeError, FlotillaError } from "../error.ts";
import { faultsIn } from "../faults.ts";
import { pauseMaxMs } from "../lease/bound.ts";
import { readSettings } from "../text-file.ts";
import { parseToml } from "../toml.ts";

const path = z.string().startsWith("/", "must be an absolute path");
const port = z.int().min(1).max(65_534);

/** /etc/flotilla/flotillad.toml. All keys are optional: by default flotillad is a cluster of one. */
export const configSchema = z.strictObject({
  name: z.string().default("flotilla").describe("The name of this member, in its certificate and in logs."),
  cluster: z
    .string()
    .optional()
    .describe(
      "Which cluster it belongs to, as bootstrap made it. A member without one founds a cluster of its own.",
    ),
  data_dir: path.default("/var/lib/flotilla").describe("Where the log and the keys are kept."),
  socket: path.default(LOCAL_SOCKET).describe("The unix socket where flotillactl finds it."),
  ssh_key: path
    .optional()
    .describe(
      "The private key with which machines are reached; made in the data directory if it is not given.",
    ),
  ssh_passphrase: path.optional().describe("A file with the passphrase of an encrypted ssh_key."),
  ssh_agent: path.optional().describe("The socket of an ssh-agent that has the key, instead of ssh_key."),
  clock_ppm: z
    .int()
    .min(0)
    .max(200_000)
    .default(100_000)
    .describe(
      "How far the clock of any member may run from true time, in parts per million; 1000 counts as 51000 (systemd-timesyncd).",
    ),
  pause_s: z
    .int()
    .min(0)
    .max(pauseMaxMs / 1000)
    .default(60)
    .describe(
      "How long exclusive units run on when the only member is stopped on purpose, in seconds; 0: as long as a lease. A machine that fails meanwhile is taken over so much later.",
    ),
  listen: z
    .strictObject({
      host: z.string().describe("An address of this machine, or 0.0.0.0."),
      port: port.default(7400).describe("Raft's."),
    })
    .optional()
    .describe("Where the other members reach this one: Raft on its port, the API on the port after it."),
  api: z
    .strictObject({
      rate: z.int().min(1).default(500).describe("Requests a second of one client over TCP."),
      connections: z.int().min(1).default(1_000).describe("Connections at once."),
      http_port: port
        .optional()
        .describe(
          "Also serves it without encryption, on this port of 127.0.0.1 alone. Everybody on this machine may read, and a token gives its own rights.",
        ),
    })
    .prefault({})
    .describe(
      "Limits for clients of this member. Clients of the unix socket may send any number of requests.",
    ),
  dns: z
    .strictObject({
      listen: z
        .string()
        .refine((text) => parseListen(text) !== undefined, "must be IP:PORT, or [IPv6]:PORT")
        .describe("Where this member answers, over UDP and TCP: IP:PORT, usually of port 53."),
      zone: z
        .string()
        .toLowerCase()
        .regex(/^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?(\.[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?)*$/, "is no domain")
        .max(100)
        .default(defaultZone)
        .describe("The domain below which units and machines have names. The same on every member."),
      rate: z.int().min(1).default(1_000).describe("Queries a second of one client."),
      resolved: z
        .boolean()
        .default(true)
        .describe(
          "Whether systemd-resolved on the machines is configured to ask the members, by a drop-in in /run. All members must then answer on this port.",
        ),
    })
    .optional()
    .describe("Answers DNS queries for units and machines. Without this table it does not."),
  webhook: webhookSettings
    .extend({ label: z.string().default("flotilla").describe("The name of the cluster in notifications.") })
    .optional()
    .describe("Is notified of failovers, data loss and problems. The same on every member."),
  tls: z
    .strictObject({
      ca: path.describe("The cluster's CA. Everybody with a certificate from it may come in."),
      cert: path.describe("This member's certificate."),
      key: path.describe("Its private key."),
    })
    .optional()
    .describe("Files in PEM, for what listens."),
});

export type Config = Readonly<z.infer<typeof configSchema>>;

export const defaultConfigPath = "/etc/flotilla/flotillad.toml";

/** Reads the configuration; without `file`, the usual one if it exists. Throws "config-..." naming the file. */
export function readConfig(
  file: string | undefined,
  overrides: Record<string, string | undefined> = {},
): Config {
  const from = file ?? (existsSync(defaultConfigPath) ? defaultConfigPath : undefined);
  const given = Object.fromEntries(Object.entries(overrides).filter(([, value]) => value !== undefined));
  const result = configSchema.safeParse({ ...(from === undefined ? {} : readToml(from)), ...given });
  if (!result.success)
    throw new FlotillaError("config-invalid", faultsIn(result.error).join("; "), {
      at: from ?? "command line",
    });
  const { cluster, listen, tls } = result.data;
  if (listen && (!tls || cluster === undefined))
    throw new FlotillaError("config-invalid", "a member that listens needs `cluster` and `[tls]`", {
      at: from ?? "command line",
      hint: "flotillactl bootstrap makes both",
    });
  return result.data;
}

function readToml(file: string): Record<string, unknown> {
  try {
    return parseToml(readSettings(file));
  } catch (cause) {
    if (cause instanceof FlotillaError) throw cause;
    throw new FlotillaError("config-unreadable", describeError(cause), { at: file });
  }
}
