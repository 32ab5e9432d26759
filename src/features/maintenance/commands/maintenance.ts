// `flotillactl maintenance` turns maintenance mode on or off, or shows it. A change is in force on a machine only once
// that has confirmed it, so the command waits for the machines, and names those that have not.

import { type Command, InvalidArgumentError } from "commander";
import type { Client } from "../../../api/client/client.ts";
import { exitCodes } from "../../../cli/exit.ts";
import { follow } from "../../../cli/follow.ts";
import { callMachine } from "../../../cli/machines/names.ts";
import { output } from "../../../cli/output/terminal.ts";
import { openSession } from "../../../cli/session.ts";
import { maintenanceMaxMs } from "../../../core/lease/bound.ts";
import { formatTimeSpan, parseTimeSpan } from "../../../core/unit/values.ts";
import { systemClock } from "../../../util/clock.ts";
import { FlotillaError } from "../../../util/error.ts";
import type { MaintenanceAnswer } from "../routes.ts";

interface Options {
  readonly for: number;
  readonly json?: boolean;
}

/** Machines confirm a change with their next renewal, which comes within 12 s under the longest lease. */
const CONFIRM_MS = 15_000;

/** A machine without a connection gets this long to come back. */
const CONNECT_MS = 3_000;
const POLL_MS = 100;

function duration(text: string): number {
  const ms = parseTimeSpan(text) ?? 0;
  if (ms < 1_000 || ms > maintenanceMaxMs) {
    throw new InvalidArgumentError("Expected a time from 1s to 24h, such as 2h.");
  }

  return ms;
}

const unconfirmed = ({ isOn, machines }: MaintenanceAnswer) =>
  machines.filter(({ isHolding }) => isHolding !== isOn);

async function awaitMachines(client: Client, first: MaintenanceAnswer): Promise<MaintenanceAnswer> {
  const beganMs = systemClock.now();
  const unseen = [first];
  return follow(systemClock, { pauseMs: POLL_MS }, async () => {
    const answer = unseen.pop() ?? (await client.call("GET /v1/maintenance"));
    if (answer.isOn !== first.isOn) {
      const change = answer.isOn
        ? "another command has turned maintenance on"
        : "maintenance has expired or was turned off";
      throw new FlotillaError("request-superseded", `${change} before all machines had answered`, {
        hint: "run flotillactl events to see what happened",
      });
    }

    const waitedMs = systemClock.now() - beganMs;
    const isAwaited = unconfirmed(answer).some(
      ({ isConnected }) => waitedMs < (isConnected ? CONFIRM_MS : CONNECT_MS),
    );

    return isAwaited ? { progress: undefined } : { result: answer };
  });
}

function describe(answer: MaintenanceAnswer): string[] {
  const { until, machines } = answer;
  const missing = unconfirmed(answer);
  if (until === null) {
    return [
      "Maintenance is off",
      ...missing.map(({ machine, takeoverInMs }) => {
        const wait = takeoverInMs ? ` for up to ${formatTimeSpan(takeoverInMs)}` : "";
        return `Warning: ${callMachine(machine)} has not confirmed the end, so its exclusive units may keep running and cannot fail over${wait}; if it is powered off, run: flotillactl machine confirm-dead ${machine.name ?? machine.id}`;
      }),
    ];
  }

  const left = formatTimeSpan(Math.max(0, Date.parse(until) - systemClock.wall()));
  return [
    `Maintenance is on until ${until.slice(0, 19).replace("T", " ")} UTC (${left} left): nothing is fenced and nothing fails over`,
    `${machines.length - missing.length} of ${machines.length} machines have confirmed it`,
    ...missing.map(
      ({ machine }) =>
        `Warning: ${callMachine(machine)} has not confirmed it, so its exclusive units can stop and do not fail over`,
    ),
  ];
}

const report = (answer: MaintenanceAnswer, options: Options): void =>
  output(options, answer, () => describe(answer));

export function define(maintenance: Command): void {
  const command = (name: string, description: string) =>
    maintenance
      .command(name, { isDefault: name === "status" })
      .description(description)
      .option("--json", "print the result as JSON");

  command("on", "suspend fencing and failover")
    .requiredOption("--for <time>", "end it after this time, at most 24h; replaces an earlier end", duration)
    .action(async (options: Options, self: Command) => {
      const { client } = await openSession(self);
      const answer = await awaitMachines(
        client,
        await client.call("POST /v1/maintenance", { body: { durationMs: options.for } }),
      );

      report(answer, options);
      if (unconfirmed(answer).length > 0) process.exitCode = exitCodes.failed;
    });

  command("off", "resume fencing and failover").action(async (options: Options, self: Command) => {
    const { client } = await openSession(self);
    report(await awaitMachines(client, await client.call("DELETE /v1/maintenance")), options);
  });

  command("status", "show whether maintenance is on, and which machines have confirmed it").action(
    async (options: Options, self: Command) =>
      report(await (await openSession(self)).client.call("GET /v1/maintenance"), options),
  );
}
