import type { OptionHooks } from "../../../core/unit/hooks.ts";
import { type FlotillaOption, firstWordOf } from "../../../core/unit/option.ts";
import { type HealthOptions, type Role, readHealth, readRoles } from "./health.ts";

declare module "../../../core/unit/flotilla.ts" {
  interface FlotillaOptions {
    /** How to check whether it works; undefined: it is not checked. */
    readonly health: HealthOptions | undefined;
    /** Roles that only some instances of a template have at a time, for DNS. */
    readonly roles: readonly Role[];
  }
}

const isCommand = (value: string): boolean => /^(\S+\s+)?exec:/.test(value);

const checkOptions: readonly FlotillaOption[] = [
  {
    name: "HealthCheck",
    rank: 110,
    value: "tcp:PORT|http:PORT[/PATH]|redis:PORT|exec:COMMAND",
    example:
      "HealthCheck=tcp:6379, HealthCheck=http:8080/ready, HealthCheck=redis:6379 or HealthCheck=exec:/usr/bin/check",
    meaning:
      "The health check that the leader runs while the unit is active. tcp: connects to PORT on 127.0.0.1 " +
      "of the unit's machine. http: sends a GET request there and expects a status from 200 to 399. " +
      "redis: expects a reply to PING. exec: runs COMMAND with sh, as root and outside the unit, discards " +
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
      "Default: 10s, or 30s while a release or a planned move is verified.",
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
    rank: 80,
    value: "NAME redis:PORT|http:PORT[/PATH]|exec:COMMAND",
    repeat: { per: "role", keysOf: firstWordOf },
    isForPlacement: true,
    meaning:
      "A role that the unit has while this check succeeds. The check works like HealthCheck= and runs " +
      "every 0.5 s. In the cluster's DNS, master.redis.flotilla and redis-master.flotilla resolve to the " +
      "instances of redis@.service with the role master. A redis: check supports the roles master and " +
      "replica, using the ROLE command. If several instances report master, only the most recently " +
      "promoted instance is published; for other roles, all instances are. An instance that has not " +
      "responded for 2 s loses the role. Cannot be combined with Global=.",
    isCommand,
    read: (ctx) => ({ roles: readRoles(ctx) }),
  },
  ...checkOptions.map((option): FlotillaOption => ({ ...option, isForPlacement: true, globalHint })),
];

export const hooks: OptionHooks = { options };
