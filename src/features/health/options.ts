// Declares and parses the unit options for health: HealthCheck= with its intervals and its remedy, and Role=. Both name
// a check, such as `http:8080/path` or `exec:COMMAND`, that scripts.ts runs on the unit's machine.

import type { OptionHooks } from "../../core/unit/hooks.ts";
import {
  type FlotillaOption,
  firstWordOf,
  invalidOption,
  type OptionContext,
  readEach,
  readOption,
} from "../../core/unit/option.ts";
import { lastOf, listOf, type ParseContext, valuesOf } from "../../core/unit/parse-context.ts";
import type { Unit } from "../../core/unit/unit.ts";
import { oneOf, parseTimeSpan } from "../../core/unit/values.ts";

/** How to check whether a unit works. Ports are those of 127.0.0.1 on its machine. */
export type HealthCheck =
  | { readonly kind: "tcp"; readonly port: number }
  | { readonly kind: "http"; readonly port: number; readonly path: string }
  | { readonly kind: "redis"; readonly port: number; readonly role?: "master" | "replica" }
  | { readonly kind: "exec"; readonly command: string };

/** The health options of `[X-Flotilla]`. */
export interface HealthOptions {
  readonly check: HealthCheck;
  readonly intervalMs: number;
  readonly timeoutMs: number;
  /** How many failures in a row make the unit unhealthy. */
  readonly retries: number;
  /** Failures during this period after the start are ignored, until a check has succeeded. */
  readonly startPeriodMs: number;
  /** The start period while a release or a move is verified. */
  readonly verificationPeriodMs: number;
  readonly onUnhealthy: "restart" | "move" | "none";
}

const section = "X-Flotilla";
const INTERVAL_MS_MAX = 3_600_000;
const TIMEOUT_MS_MAX = 60_000;
const PATH_LENGTH_MAX = 1_024;
const COMMAND_LENGTH_MAX = 4_096;

/**
 * Undefined: the unit has no health check, and then none of the options `names` may be set.
 * @throws FlotillaError `flotilla-option-invalid`
 */
function readHealth(ctx: OptionContext, names: readonly string[]): HealthOptions | undefined {
  // A template's option may be valid only for its instances.
  const hasSpecifier = ctx.name.isTemplate && listOf(ctx, section, "HealthCheck").at(-1)?.value.includes("%");
  const check = hasSpecifier ? undefined : readOption(ctx, "HealthCheck", parseCheck);

  const span = (min: number, max: number) => (text: string) => {
    const ms = parseTimeSpan(text);
    return ms !== undefined && ms >= min && ms <= max ? ms : undefined;
  };

  const startPeriodMs = readOption(ctx, "HealthStartPeriod", span(0, INTERVAL_MS_MAX));
  const rest = {
    intervalMs: readOption(ctx, "HealthInterval", span(500, INTERVAL_MS_MAX)) ?? 5_000,
    timeoutMs: readOption(ctx, "HealthTimeout", span(50, TIMEOUT_MS_MAX)) ?? 2_000,
    retries:
      readOption(ctx, "HealthRetries", (text) => (/^[1-9]\d?$/.test(text) ? Number(text) : undefined)) ?? 3,
    startPeriodMs: startPeriodMs ?? 10_000,
    verificationPeriodMs: startPeriodMs ?? 30_000,
    onUnhealthy: readOption(ctx, "OnUnhealthy", oneOf("restart", "move", "none")) ?? "none",
  };

  if (check) return { check, ...rest };

  const stray = names.flatMap((key) => lastOf(ctx, section, key) ?? [])[0];
  if (stray === undefined || hasSpecifier) return undefined;

  const hint = `add a check, for example ${ctx.options.get("HealthCheck")?.example}`;
  throw invalidOption(ctx, stray.line, "health options have no effect without HealthCheck=", hint);
}

/** `tcp:6379`, `http:8080/path`, `redis:6379`, `exec:COMMAND`; undefined for anything else. */
export function parseCheck(text: string): HealthCheck | undefined {
  const [, kind, rest = ""] = /^(tcp|http|redis|exec):(.+)$/s.exec(text) ?? [];
  if (kind === "exec") return rest.length > COMMAND_LENGTH_MAX ? undefined : { kind, command: rest.trim() };

  const [, digits, path = ""] = /^(\d{1,5})(\/[\x21-\x7e]*)?$/.exec(rest) ?? [];
  const port = Number(digits);
  if (!(port >= 1 && port <= 65_535)) return undefined;
  if (kind === "http") return path.length > PATH_LENGTH_MAX ? undefined : { kind, port, path: path || "/" };

  return path === "" && (kind === "tcp" || kind === "redis") ? { kind, port } : undefined;
}

/** A role that only some instances of a service have at a time, and how to check it. */
export interface UnitRole {
  /** It is a label in a DNS name: `master`. */
  readonly name: string;
  readonly check: HealthCheck;
}

/** Role=, each name once. @throws FlotillaError `flotilla-option-invalid` */
const readRoles = (ctx: OptionContext): UnitRole[] =>
  readEach(ctx, "Role", valuesOf(ctx, "X-Flotilla", "Role"), {
    parse: parseRole,
    nameOf: ({ name }) => name,
    example: "Role=master redis:6379, Role=leader http:8008/primary or Role=active exec:/usr/bin/am-i-active",
  });

/** `master redis:6379`, `leader http:8008/primary`, `active exec:COMMAND`. An open port says nothing about a role. */
export function parseRole(text: string): UnitRole | undefined {
  const [, name = "", how = ""] = /^([a-z0-9](?:[a-z0-9-]{0,30}[a-z0-9])?)\s+(\S.*)$/s.exec(text) ?? [];
  const check = parseCheck(how);
  if (!check || check.kind === "tcp") return undefined;
  if (check.kind !== "redis") return { name, check };

  return name === "master" || name === "replica" ? { name, check: { ...check, role: name } } : undefined;
}

declare module "../../core/unit/flotilla.ts" {
  interface FlotillaOptions {
    /** Undefined if the unit has no HealthCheck=. */
    readonly health: HealthOptions | undefined;
    /** Roles that only some instances of a template have at a time, for DNS. */
    readonly roles: readonly UnitRole[];
  }
}

const isCommand = (value: string): boolean => /^(\S+\s+)?exec:/.test(value);

const checkOptions: readonly FlotillaOption[] = [
  {
    name: "HealthCheck",
    value: "tcp:PORT|http:PORT[/PATH]|redis:PORT|exec:COMMAND",
    example:
      "HealthCheck=tcp:6379, HealthCheck=http:8080/ready, HealthCheck=redis:6379 or HealthCheck=exec:/usr/bin/check",
    meaning:
      "The health check that the leader runs while the unit is active. tcp: connects to PORT on 127.0.0.1 " +
      "of the unit's machine. http: sends a GET request there and expects a status from 200 to 399. " +
      "redis: expects a reply to PING; it cannot log in, so it misses a full disk or loading if there is a password. " +
      "exec: runs COMMAND with sh, as root and outside the unit, discards " +
      "its output and expects exit status 0. Checks use the leader's SSH connection, so no additional " +
      "port needs to be open. Default: no health check. Cannot be combined with Global=.",
    isCommand,
    read: (ctx) => ({
      health: readHealth(
        ctx,
        checkOptions.map(({ name }) => name),
      ),
    }),
  },
  {
    name: "HealthInterval",
    value: "TIME",
    example: "HealthInterval=5s (500ms to 1h)",
    meaning:
      "The time between health checks, from 500ms to 1h. After a failed check, and until the first " +
      "success, the interval is at most 1 s. Default: 5s.",
  },
  {
    name: "HealthTimeout",
    value: "TIME",
    example: "HealthTimeout=2s (50ms to 1min)",
    meaning:
      "The timeout of a health check, from 50ms to 1min. A check that exceeds it is killed and counts as failed. Default: 2s.",
  },
  {
    name: "HealthRetries",
    value: "N",
    example: "HealthRetries=3 (1 to 99)",
    meaning:
      "The number of consecutive failed checks after which the unit is unhealthy. One successful check makes it healthy again. Default: 3.",
  },
  {
    name: "HealthStartPeriod",
    value: "TIME",
    example: "HealthStartPeriod=30s (at most 1h)",
    meaning:
      "The grace period after a start, during which failed checks are ignored until the first check " +
      "succeeds. After a leader change, the period begins when the new leader first observes the unit. " +
      "Default: 10s, or 30s while a release or a planned move is verified. Without this option, a service with data " +
      "is not restarted, moved or rolled back before its first successful check, unless a release stays idle for two minutes.",
  },
  {
    name: "OnUnhealthy",
    value: "restart|move|none",
    example: "OnUnhealthy=restart, OnUnhealthy=move or OnUnhealthy=none",
    meaning:
      "The action for an unhealthy unit, in addition to removing it from DNS. restart: restarts the unit " +
      "and the units that require it. move: moves the unit and its group to the machine where it has " +
      "failed least often. Both use a backoff that doubles from 1 s to 5 min. These failures are counted " +
      "together with those of OnFailure=; after more than OnFailureLimit= failures within an hour, no " +
      "further action is taken. Default: none.",
  },
];

const globalHint =
  "global units have no health checks; to run one instance on each machine, use a template with Conflicts=NAME@*.service in [X-Fleet]";

const options: readonly FlotillaOption[] = [
  {
    name: "Role",
    value: "NAME redis:PORT|http:PORT[/PATH]|exec:COMMAND",
    repeat: { per: "role", keysOf: firstWordOf },
    isForPlacement: true,
    meaning:
      "A role that the unit has while this check succeeds. The check works like HealthCheck= and runs " +
      "every 0.5 s. In the cluster's DNS, master.redis.flotilla and redis-master.flotilla resolve to the " +
      "instances of redis@.service with the role master. A redis: check supports the roles master and " +
      "replica, using the ROLE command. If several instances report master, primary, leader or active, " +
      "only the most recently promoted one is published; for other roles, all are. An instance that has not " +
      "responded for 2 s loses the role. Cannot be combined with Global=.",
    isCommand,
    read: (ctx) => ({ roles: readRoles(ctx) }),
  },
  ...checkOptions.map((option): FlotillaOption => ({ ...option, isForPlacement: true, globalHint })),
];

declare module "../../core/unit/unit.ts" {
  interface Unit {
    /** It sets HealthStartPeriod=. */
    readonly hasStartPeriod?: true;
    /** Its start can take time, and only systemd's default limits that. */
    readonly hasDefaultTimeout?: true;
  }
}

function readStartLimits(ctx: ParseContext): Pick<Unit, "hasStartPeriod" | "hasDefaultTimeout"> {
  const has = (...keys: string[]): boolean => keys.some((key) => listOf(ctx, "Service", key).length > 0);
  const type = listOf(ctx, "Service", "Type").at(-1)?.value ?? "";
  const takesTime =
    /^(notify|forking|dbus)/.test(type) || (type !== "oneshot" && has("ExecStartPre", "ExecStartPost"));

  return {
    ...(listOf(ctx, section, "HealthStartPeriod").length > 0 && { hasStartPeriod: true }),
    ...(takesTime && !has("TimeoutStartSec", "TimeoutSec") && { hasDefaultTimeout: true }),
  };
}

export const hooks: OptionHooks = { options, readUnit: readStartLimits };
