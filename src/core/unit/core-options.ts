// The options of [X-Flotilla] that need no feature. Each is declared once, with its parser, its storage format and its
// text for the manual.

import { FlotillaError } from "../../util/error.ts";
import { introducedIn } from "../format.ts";
import { parseUnitName } from "./name.ts";
import {
  type FlotillaOption,
  invalidOption,
  namesBefore,
  type OptionContext,
  readEach,
  readOption,
  section,
} from "./option.ts";
import { type Item, lastOf, listOf, placeOf, wordsOf } from "./parse-context.ts";
import {
  type NamedPort,
  oneOf,
  parseBoolean,
  parseCpu,
  parseFailoverDelay,
  parsePort,
  parseSize,
  splitWords,
} from "./values.ts";

const DEFAULT_FAILURES_MAX = 3;

const wholeNumber = (text: string): number | undefined =>
  /^[1-9]\d{0,5}$/.test(text) ? Number(text) : undefined;

const portKeysOf = (text: string): string[] =>
  (splitWords(text.toLowerCase(), "keep") ?? []).map((word) => word.replace(/:\d+(\/tcp)?/, ""));

export const coreOptions: readonly FlotillaOption[] = [
  {
    name: "Exclusive",
    value: "yes|no",
    meaning:
      "Whether the unit must never run twice in the cluster. An exclusive unit is bound to its machine's " +
      "lease, and starts elsewhere only after a proof that it has stopped. Default: yes for a timer, if the unit has " +
      "Data= or Address=, if its group has its own mount, if it requires a mount unit of the cluster, or " +
      "if an exclusive unit requires it; otherwise no.",
    read: (ctx) => ({ exclusive: readExclusive(ctx) }),
  },
  {
    name: "FailoverDelay",
    value: "TIME",
    example: "FailoverDelay=30s (at most 1h, or infinity)",
    isForPlacement: true,
    meaning:
      "The unit keeps running, with its mounts and addresses, through a network partition or a loss of quorum of up to this " +
      "length, and its failover is delayed by that time plus a margin for clock drift. A fencing device or a reboot of the machine ends the wait early. " +
      "With infinity, the lease never stops the unit, and flotillactl machine confirm-dead fails it over. A group " +
      "uses the longest delay among its units; its exclusive units restart when that changes. Default: failover_delay in " +
      "cluster.toml; if that is not set, up to 30s for a service with Data= (22s with the standard lease), and 0 for " +
      "DataStandby=sync and all others.",
    read: (ctx) => ({ failoverDelayS: readOption(ctx, "FailoverDelay", parseFailoverDelay) }),
  },
  {
    name: "After",
    value: "UNIT...",
    repeat: "adds",
    meaning:
      "Units that must be active, on any machine, before this unit starts. A Type=oneshot unit must have " +
      "completed; if a new definition of it fails, that holds back only units that have changed since. " +
      "A unit that was stopped does not hold back a restart, move or failover of this one, unless it is a job that " +
      "has failed, or this one was still waiting. Otherwise a start waits, and the " +
      "command names the unit; a move that would wait for one that has failed or does not exist is refused. " +
      "A replica set, named by its template, must have a primary. " +
      "For a global unit, the instance on the same machine must be active. The option only " +
      "orders units: it does not start them or place them together. Units that are stopped, unloaded or " +
      "destroyed in one request stop in reverse order, as do units on one machine that are ordered by " +
      "After= or Before= in [Unit]. A destroyed global unit stops without waiting. A cycle is an error.",
    read: (ctx) => ({ after: readAfter(ctx) }),
  },
  {
    name: "MaxPerMachine",
    value: "N",
    example: "MaxPerMachine=2",
    isForPlacement: true,
    meaning:
      "Places at most N instances of the unit's template on one machine. The limit of the instance being " +
      "placed applies. Only for template instances. Cannot be combined with Global=.",
    read: (ctx) => ({ maxPerMachine: instancesOnly(ctx, "MaxPerMachine", wholeNumber) }),
  },
  {
    name: "SpreadBy",
    value: "KEY",
    example: "SpreadBy=zone",
    isForPlacement: true,
    meaning:
      "Spreads the instances of the unit's template evenly over the values of this metadata key. A new " +
      "instance goes to the value with the fewest instances, and to the machine with the fewest of them " +
      "there. Without this option, instances are spread over the machines. Machines without the key count as one additional value. This is a preference: if none of " +
      "these machines can run the unit, another machine is chosen. Only for template instances. Cannot be " +
      "combined with Global=.",
    read: (ctx) => ({ spreadBy: instancesOnly(ctx, "SpreadBy", (text) => /^[^\s=,]+$/.exec(text)?.[0]) }),
  },
  {
    name: "Memory",
    value: "SIZE",
    example: "Memory=512M",
    isForPlacement: true,
    meaning:
      "Reserves this amount of the machine's memory, such as 512M or 1.5G (base 1024). The unit is placed " +
      "only where the reservations of all placed units, including loaded units, fit into the machine's " +
      "memory, less the cluster file's memory_reserve. A new revision that no longer fits on the unit's machine is refused; move the unit first. " +
      "The reservation is not a limit: use MemoryMax= in [Service] for that. Cannot be combined with " +
      "Global=.",
    read: (ctx) => ({
      needs: {
        memoryBytes: readOption(ctx, "Memory", parseSize) ?? 0,
        cpuMilli: readOption(ctx, "CPU", parseCpu) ?? 0,
      },
    }),
  },
  {
    name: "CPU",
    value: "CORES",
    example: "CPU=0.5 or CPU=50%",
    isForPlacement: true,
    meaning: "Reserves this number of CPU cores, such as 0.5, 2, or 50% (of one core). Works like Memory=.",
  },
  {
    name: "File",
    value: "NAME[:PATH[:OWNER]][:MODE]...",
    repeat: { per: "file", keysOf: namesBefore(":") },
    meaning:
      "Files and directories beside the unit file that are submitted with the unit. While the unit is on a " +
      "machine, they are in /run/flotilla-files/UNIT/; refer to them in the unit file as " +
      "%t/flotilla-files/%n/NAME. Only root can read a file unless a mode such as 0644 is specified. With a " +
      "PATH, as in File=conf.d:/etc/app/conf.d, the service also sees them there, read-only, and the machine's " +
      "own files stay as they are. The mode is then 0644 by default, and the files belong to the user OWNER or to root. The " +
      "files are part of the unit's definition, so changing a file requires --replace.",
  },
  {
    name: "Secret",
    value: "NAME[:PATH[:OWNER]]...",
    repeat: { per: "file", keysOf: namesBefore(":") },
    meaning:
      "Like File=, but the contents never appear in listings, diffs, hashes, events or logs. They are " +
      "stored in the members' data directories and in cluster snapshots. At its PATH, only OWNER can read a " +
      "secret; the default is the service's User=, or else root.",
  },
  {
    name: "ReloadOnChange",
    value: "yes|no",
    example: "ReloadOnChange=yes",
    format: introducedIn.reloads,
    meaning:
      "Whether a release that changes only the files of File= and Secret= runs the service's ExecReload= " +
      "instead of restarting it. If the reload or the health check fails, the former files return. A change of " +
      "a file that takes effect only at a start, such as an EnvironmentFile=, still restarts the service. " +
      "Requires ExecReload=. Default: no.",
    read: (ctx) => ({ reloadsOnChange: readReloadOnChange(ctx) }),
  },
  {
    name: "Port",
    value: "NAME:PORT[/udp]...",
    repeat: { per: "name and protocol", keysOf: portKeysOf },
    meaning:
      "Named ports that the members publish as DNS SRV records. With Port=redis:6379, app-redis.service " +
      "is published as _redis._tcp.app-redis.flotilla. The option does not open the port, but the unit is ready only when it listens there. " +
      "Units that declare the same port and protocol are not placed on one machine, unless they belong to one group or listen on different addresses.",
    read: (ctx) => ({ ports: readPorts(ctx) }),
  },
  {
    name: "OnFailure",
    value: "stay|move",
    example: "OnFailure=move",
    isForPlacement: true,
    meaning:
      "The action when the unit has failed and systemd does not restart it (see Restart= in [Service]). " +
      "stay: the unit remains failed until it is started manually, even if its machine is lost or " +
      "drained. move: the unit and its group move to the machine where it has failed least often, with a " +
      "backoff that doubles from 1 s to 5 min. A service that systemd keeps restarting also moves, after " +
      "five consecutive failures that each occur within 5 min of the start. Starting the unit manually " +
      "clears its failures. Default: the unit stays on its machine, and is started again when it is next " +
      "placed. This option is unrelated to OnFailure= in [Unit], which lists units to start. Cannot be " +
      "combined with Global=.",
    read: (ctx) => ({ onFailure: readOption(ctx, "OnFailure", oneOf("stay", "move")) }),
  },
  {
    name: "OnFailureLimit",
    value: "N",
    example: "OnFailureLimit=3",
    isForPlacement: true,
    meaning:
      "The maximum number of moves within an hour for OnFailure=move. After that, the unit remains failed on its machine. Default: 3.",
    read: (ctx) => ({
      onFailureLimit: readOption(ctx, "OnFailureLimit", wholeNumber) ?? DEFAULT_FAILURES_MAX,
    }),
  },
  {
    name: "Sticky",
    value: "yes|no",
    example: "Sticky=yes",
    isForPlacement: true,
    meaning:
      "Whether a unit that was unloaded returns to its previous machine when it is loaded or started " +
      "again, if that machine can run it. Units never move back automatically when a machine recovers. " +
      "Default: no. Cannot be combined with Global=.",
    read: (ctx) => ({ sticky: readOption(ctx, "Sticky", parseBoolean) ?? false }),
  },
];

function readExclusive(ctx: OptionContext): boolean | undefined {
  const item = lastOf(ctx, section, "Exclusive");
  if (!item) return undefined;

  const value = parseBoolean(item.text);
  if (value !== undefined) return value;

  const hint = "set Exclusive=yes or Exclusive=no, or remove the option";
  throw invalidOption(ctx, item.line, `invalid value: Exclusive=${item.text}`, hint);
}

function readAfter(ctx: OptionContext): string[] {
  const items = wordsOf(ctx, listOf(ctx, section, "After"), "keep");
  return [...new Set(items.map((item) => unitNamed(ctx, item)))];
}

function instancesOnly<T>(
  ctx: OptionContext,
  key: string,
  parse: (text: string) => T | undefined,
): T | undefined {
  const value = readOption(ctx, key, parse);
  const { name, template, isTemplate } = ctx.name;
  if (value === undefined || isTemplate || template !== undefined) return value;

  const line = lastOf(ctx, section, key)?.line ?? 0;
  const hint = "name the unit NAME@INSTANCE.service, or use Conflicts= in [X-Fleet]";
  throw invalidOption(ctx, line, `${key}= is valid only in template instances, not in ${name}`, hint);
}

function unitNamed(ctx: OptionContext, { text, line }: Item): string {
  try {
    return parseUnitName(text).name;
  } catch (cause) {
    const [at, hint] = [placeOf(ctx, line), "for example After=app-redis.service"];
    throw new FlotillaError("flotilla-option-invalid", "After= requires valid unit names", {
      at,
      hint,
      cause,
    });
  }
}

/** Port=, each name and protocol once. @throws FlotillaError `flotilla-option-invalid` */
const readPorts = (ctx: OptionContext): NamedPort[] =>
  readEach(ctx, "Port", wordsOf(ctx, listOf(ctx, section, "Port"), "keep"), {
    parse: parsePort,
    nameOf: ({ name, protocol }) => `${name}/${protocol}`,
    example: "Port=redis:6379, or Port=dns:53/udp",
  });

function readReloadOnChange(ctx: OptionContext): boolean {
  const isOn = readOption(ctx, "ReloadOnChange", parseBoolean) ?? false;
  if (!isOn || listOf(ctx, "Service", "ExecReload").length > 0) return isOn;

  throw invalidOption(
    ctx,
    lastOf(ctx, section, "ReloadOnChange")?.line ?? 1,
    "ReloadOnChange= requires ExecReload= in [Service]",
    "if the program reloads on SIGHUP, add ExecReload=kill -HUP $MAINPID; otherwise remove the option",
  );
}
