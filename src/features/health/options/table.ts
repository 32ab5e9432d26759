import type { FlotillaOption } from "../../../core/unit/fleet-option-table.ts";

/** The options of `[X-Flotilla]` for health checks: see health.ts. */
export const healthOptionTable: readonly FlotillaOption[] = [
  {
    name: "HealthCheck",
    value: "tcp:PORT|http:PORT[/PATH]|redis:PORT|exec:COMMAND",
    repeat: "replaces",
    example:
      "HealthCheck=tcp:6379, HealthCheck=http:8080/ready, HealthCheck=redis:6379 or HealthCheck=exec:/usr/bin/check",
    isForPlacement: true,
    meaning:
      "The health check that the leader runs while the unit is active. tcp: connects to PORT on 127.0.0.1 " +
      "of the unit's machine. http: sends a GET request there and expects a status from 200 to 399. " +
      "redis: expects a reply to PING. exec: runs COMMAND with sh, as root and outside the unit, discards " +
      "its output and expects exit status 0. Checks use the leader's SSH connection, so no additional " +
      "port needs to be open. Default: no health check. Cannot be combined with Global=.",
  },
  {
    name: "HealthInterval",
    value: "TIME",
    repeat: "replaces",
    example: "HealthInterval=5s (500ms to 1h)",
    isForPlacement: true,
    meaning:
      "The time between health checks, from 500ms to 1h. After a failed check, and until the first " +
      "success, the interval is at most 1 s. Default: 5s.",
  },
  {
    name: "HealthTimeout",
    value: "TIME",
    repeat: "replaces",
    example: "HealthTimeout=2s (50ms to 1min)",
    isForPlacement: true,
    meaning:
      "The timeout of a health check, from 50ms to 1min. A check that exceeds it is killed and counts as failed. Default: 2s.",
  },
  {
    name: "HealthRetries",
    value: "N",
    repeat: "replaces",
    example: "HealthRetries=3 (1 to 99)",
    isForPlacement: true,
    meaning:
      "The number of consecutive failed checks after which the unit is unhealthy. One successful check makes it healthy again. Default: 3.",
  },
  {
    name: "HealthStartPeriod",
    value: "TIME",
    repeat: "replaces",
    example: "HealthStartPeriod=30s (at most 1h)",
    isForPlacement: true,
    meaning:
      "The grace period after a start, during which failed checks are ignored until the first check " +
      "succeeds. After a leader change, the period begins when the new leader first observes the unit. " +
      "Default: 10s, or 30s while a release or a planned move is verified.",
  },
  {
    name: "OnUnhealthy",
    value: "restart|move|none",
    repeat: "replaces",
    example: "OnUnhealthy=restart, OnUnhealthy=move or OnUnhealthy=none",
    isForPlacement: true,
    meaning:
      "The action for an unhealthy unit, in addition to removing it from DNS. restart: restarts the unit " +
      "and the units that require it. move: moves the unit and its group to the machine where it has " +
      "failed least often. Both use a backoff that doubles from 1 s to 5 min. These failures are counted " +
      "together with those of OnFailure=; after more than OnFailureLimit= failures within an hour, no " +
      "further action is taken. Default: none.",
  },
];
