import { invalidOption, type OptionContext, readEach, readOption } from "../../../core/unit/option.ts";
import { lastOf, listOf, valuesOf } from "../../../core/unit/parse-context.ts";
import { oneOf, parseTimeSpan } from "../../../core/unit/values.ts";

/** How to check whether a unit works. Ports are those of 127.0.0.1 on its machine. */
export type HealthCheck =
  | { readonly kind: "tcp"; readonly port: number }
  | { readonly kind: "http"; readonly port: number; readonly path: string }
  | { readonly kind: "redis"; readonly port: number; readonly role?: "master" | "replica" }
  | { readonly kind: "exec"; readonly command: string };

/** What `[X-Flotilla]` says of a unit's health; times in milliseconds. */
export interface HealthOptions {
  readonly check: HealthCheck;
  readonly intervalMs: number;
  readonly timeoutMs: number;
  /** How many failures in a row make the unit unhealthy. */
  readonly retries: number;
  /** For so long after the start failures do not count, until a check has succeeded. */
  readonly startPeriodMs: number;
  /** The same while a release or a move is verified. */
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
export function readHealth(ctx: OptionContext, names: readonly string[]): HealthOptions | undefined {
  // A template's option may be valid only for its instances.
  const isOpen = ctx.name.isTemplate && listOf(ctx, section, "HealthCheck").at(-1)?.value.includes("%");
  const check = isOpen ? undefined : readOption(ctx, "HealthCheck", parseCheck);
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
  if (stray === undefined || isOpen) return undefined;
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
export interface Role {
  /** It is a label in a DNS name: `master`. */
  readonly name: string;
  readonly check: HealthCheck;
}

/** Role=, each name once. @throws FlotillaError `flotilla-option-invalid` */
export const readRoles = (ctx: OptionContext): Role[] =>
  readEach(ctx, "Role", valuesOf(ctx, "X-Flotilla", "Role"), {
    parse: parseRole,
    nameOf: ({ name }) => name,
    example: "Role=master redis:6379, Role=leader http:8008/primary or Role=active exec:/usr/bin/am-i-active",
  });

/** `master redis:6379`, `leader http:8008/primary`, `active exec:COMMAND`. An open port says nothing about a role. */
export function parseRole(text: string): Role | undefined {
  const [, name = "", how = ""] = /^([a-z0-9](?:[a-z0-9-]{0,30}[a-z0-9])?)\s+(\S.*)$/s.exec(text) ?? [];
  const check = parseCheck(how);
  if (!check || check.kind === "tcp") return undefined;
  if (check.kind !== "redis") return { name, check };
  return name === "master" || name === "replica" ? { name, check: { ...check, role: name } } : undefined;
}
