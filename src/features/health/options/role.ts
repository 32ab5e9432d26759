import { type OptionContext, readEach } from "../../../core/unit/option.ts";
import { valuesOf } from "../../../core/unit/parse-context.ts";
import { type HealthCheck, parseCheck } from "./health.ts";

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
