import { type Command, InvalidArgumentError } from "commander";
import { print } from "../output/terminal.ts";
import { openSession } from "../session.ts";

interface Options {
  readonly ttl?: number;
  readonly grace?: number;
  readonly json?: boolean;
}

function milliseconds(text: string): number {
  const value = Number(text);
  if (!Number.isInteger(value) || value <= 0)
    throw new InvalidArgumentError("Expected a whole number of milliseconds.");
  return value;
}

export function define(command: Command): void {
  command
    .option("--ttl <ms>", "lease duration after each renewal, in milliseconds", milliseconds)
    .option("--grace <ms>", "time from lease expiry to SIGKILL, in milliseconds", milliseconds)
    .option("--json", "print the result as JSON")
    .action(async ({ ttl, grace, json }: Options, self: Command) => {
      const { client } = await openSession(self);
      const isChange = ttl !== undefined || grace !== undefined;
      const lease = await (isChange ? client.setLease({ ttlMs: ttl, graceMs: grace }) : client.lease());
      if (json) print(JSON.stringify(lease, null, 2));
      else print(`ttl ${lease.ttlMs} ms, grace ${lease.graceMs} ms`);
    });
}
