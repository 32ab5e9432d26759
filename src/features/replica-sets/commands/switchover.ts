// `flotillactl switchover` makes another instance of a replica set the primary. The command finds the instance that the
// arguments name, asks the leader for an election, and waits for the new primary and its standbys.

import type { Command } from "commander";
import type { UnitView } from "../../../api/contract/unit.ts";
import {
  addWaitOptions,
  type DataLossOptions,
  timeoutMsOf,
  type WaitOptions,
} from "../../../cli/arguments/change-options.ts";
import { parseUnitArgument } from "../../../cli/arguments/unit-args.ts";
import { tellOnInterrupt, usageError } from "../../../cli/exit.ts";
import { askForMachine, callMachine } from "../../../cli/machines/names.ts";
import { print, printJson, tell } from "../../../cli/output/terminal.ts";
import { openSession, type Session } from "../../../cli/session.ts";
import { knownUnits } from "../../../cli/units/selection.ts";
import { expectAbsent } from "../../../core/absence/workstation.ts";
import { FlotillaError } from "../../../util/error.ts";
import { awaitInstances, findReplicaSet, type NamedSet } from "../../datasets/commands/replica-set.ts";
import { isInSync } from "../../datasets/decisions/replica-set.ts";
import { describeFindings } from "./replica-set.ts";

/** A switchover waits for a checkpoint of the primary. */
const checkpointMs = 60_000;

interface Options extends WaitOptions, DataLossOptions {
  readonly json?: boolean;
}

/** The instance that the arguments name; undefined if the cluster chooses. */
async function targetOf(
  { client }: Session,
  set: NamedSet,
  given: string,
  machine: string | undefined,
): Promise<string | undefined> {
  const { name, template } = parseUnitArgument(given);
  if (template && machine !== undefined) {
    throw usageError("specify either an instance or a machine, not both");
  }

  if (machine === undefined) return template && name;

  const found = await askForMachine(client, machine);
  const instance = set.instances.find((unit) => unit.machine?.id === found.id);
  if (instance) return instance.name;

  throw new FlotillaError("switchover-refused", `${set.template} has no instance on ${callMachine(found)}`, {
    hint: "run flotillactl list-units --fields unit,machine-name,role",
  });
}

/** Waits for the new primary, and for the instances that were in sync before. Returns the primary. */
async function settle(
  session: Session,
  { instances }: NamedSet,
  to: string,
  timeoutMs: number,
): Promise<UnitView> {
  const names = [...new Set([to, ...instances.filter(isInSync).map(({ name }) => name)])];
  await awaitInstances(session, names, timeoutMs);

  const units = await knownUnits(
    session.client,
    instances.map(({ name }) => name),
  );
  for (const line of describeFindings(units, instances)) tell(line);

  const primary = units.find(({ replication }) => replication?.role === "primary");
  if (primary?.name === to) return primary;

  throw new FlotillaError(
    "switchover-failed",
    `${to} was not promoted; the primary is ${primary?.name ?? "being elected"}`,
    {
      hint: "run flotillactl events --since 5m to see why",
    },
  );
}

/** An instance whose machine is only cut off from the cluster may have the commits that the others lack. */
async function expectInstancesAbsent(session: Session, set: NamedSet): Promise<void> {
  const { datasets } = await session.client.call("GET /v1/datasets", { query: { name: set.template } });
  const holders = datasets.flatMap(({ directories }) => directories.map(({ machine }) => machine.id));
  await expectAbsent(
    session,
    ({ id }) => holders.includes(id),
    `the newest commits of ${set.template} may be intact there`,
  );
}

async function switchover(
  given: string,
  machine: string | undefined,
  options: Options,
  command: Command,
): Promise<void> {
  const session = await openSession(command);
  const set = await findReplicaSet(session.client, given);
  if (!set) {
    throw new FlotillaError("replica-set-not-found", `${given} is not a replica set`, {
      hint: "to move a single service, use flotillactl move",
    });
  }

  const request = {
    to: await targetOf(session, set, given, machine),
    acceptDataLoss: options.acceptDataLoss,
  };

  if (options.acceptDataLoss && set.instances.some(({ replication }) => replication?.noPrimary)) {
    await expectInstancesAbsent(session, set);
  }

  // Some findings, such as a slot that the switchover loses, are gone afterwards.
  for (const line of describeFindings(set.instances)) tell(line);

  const { to, isChanged } = await tellOnInterrupt(
    `the switchover of ${set.template} may already have been requested`,
    session.client.call("POST /v1/replica-sets/:name/switchover", {
      path: { name: set.template },
      body: request,
      serverWaitMs: checkpointMs,
    }),
  );

  const primary =
    options.block && isChanged
      ? await tellOnInterrupt(
          `the switchover to ${to} continues in the background`,
          settle(session, set, to, timeoutMsOf(options)),
        )
      : set.instances.find(({ name }) => name === to);

  if (options.json) return printJson({ primary: to, machine: primary?.machine ?? null, isChanged });

  const where = primary?.machine ? ` on ${callMachine(primary.machine)}` : "";
  if (!isChanged) print(`Unit ${to}${where} is already the primary`);
  else print(options.block ? `Promoted ${to}${where}` : `Triggered switchover to ${to}${where}`);
}

export function define(command: Command): void {
  command
    .argument("<unit>", "the replica set, or the instance to promote")
    .argument("[machine]", "the machine whose instance is promoted (default: the standby with the least lag)")
    .option(
      "--accept-data-loss",
      "if there is no primary, promote the instance although it may lack acknowledged writes",
    )
    .option("--json", "print the new primary and its machine as JSON")
    .addHelpText(
      "after",
      `
Stops the primary, promotes a standby that is in sync, and restarts the former
primary as a standby. No write is lost; clients must reconnect.`,
    );

  addWaitOptions(command).action(switchover);
}
