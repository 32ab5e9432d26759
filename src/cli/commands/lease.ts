// `flotillactl lease` shows or changes the cluster's lease, which determines how soon the units of a lost machine can
// start elsewhere.

import { type Command, InvalidArgumentError } from "commander";
import { formatFailoverDelay, parseFailoverDelay } from "../../core/unit/values.ts";
import { spanIn } from "../arguments/span.ts";
import { output } from "../output/terminal.ts";
import { openSession } from "../session.ts";

interface Options {
  readonly ttl?: number;
  readonly grace?: number;
  readonly failoverDelay?: number;
  readonly json?: boolean;
}

function delayMs(text: string): number {
  const seconds = parseFailoverDelay(text);
  if (seconds === undefined) {
    throw new InvalidArgumentError("Expected a time of at most 1h, such as 30s, or infinity.");
  }

  return seconds * 1000;
}

export function define(command: Command): void {
  command
    .option(
      "--ttl <ms>",
      "lease duration after each renewal, in milliseconds or such as 9s",
      spanIn("milliseconds", 1),
    )
    .option(
      "--grace <ms>",
      "time from lease expiry to SIGKILL, in milliseconds or such as 2s",
      spanIn("milliseconds", 1),
    )
    .option(
      "--failover-delay <time>",
      "the FailoverDelay= of units that do not set it, such as 30s; infinity also replaces the default of running services with Data=, and restarts them",
      delayMs,
    )
    .option("--json", "print the result as JSON")
    .action(async ({ ttl, grace, failoverDelay, json }: Options, self: Command) => {
      const { client } = await openSession(self);
      const isChange = (ttl ?? grace ?? failoverDelay) !== undefined;
      const lease = await (isChange
        ? client.call("POST /v1/lease", {
            body: { ttlMs: ttl, graceMs: grace, failoverDelayMs: failoverDelay },
          })
        : client.call("GET /v1/lease"));

      const delay =
        lease.failoverDelayMs === undefined
          ? ""
          : `, failover delay ${formatFailoverDelay(lease.failoverDelayMs, " s")}`;
      output({ json }, lease, () => [`ttl ${lease.ttlMs} ms, grace ${lease.graceMs} ms${delay}`]);
    });
}
