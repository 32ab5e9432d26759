// The command `machine remove`. The cluster drains the machine and then forgets it; this follows its progress, and tells the
// user what is left to do.

import type { Command } from "commander";
import type { MachineView } from "../../api/contract/machine.ts";
import { runProblem } from "../../api/contract/run-problem.ts";
import { isOutOfContact, refuseIfAnswering } from "../../core/absence/workstation.ts";
import { adviseOnRecords } from "../../features/proxy/commands/dns-advice.ts";
import { FlotillaError } from "../../util/error.ts";
import { addWaitOptions, isPatient, timeoutMsOf, type WaitOptions } from "../arguments/change-options.ts";
import type { GlobalOptions } from "../arguments/global-options.ts";
import { publicAddressOf } from "../connection/routes.ts";
import { tellOnInterrupt } from "../exit.ts";
import { follow } from "../follow.ts";
import { print, tell } from "../output/terminal.ts";
import { openSession, type Session } from "../session.ts";
import { askForMachine, callMachine } from "./names.ts";

const POLL_MS = 500;

/** The machines measure their directories for a list of datasets. */
const DATASETS_MS = 600_000;

export function registerRemove(machine: Command): void {
  const removing = machine
    .command("remove")
    .argument("<machine>", "machine name, address, ID or ID prefix")
    .description("drain a machine, and remove it from the cluster; machine undrain cancels this");
  addWaitOptions(removing).action(remove);
}

async function remove(given: string, options: WaitOptions, command: Command): Promise<void> {
  const session = await openSession(command);
  const machine = await askForMachine(session.client, given);
  if (isOutOfContact(machine) && (await hasUnitsOrData(session, machine))) {
    await refuseIfAnswering(
      session.workstation,
      [machine],
      "it can still hand over its services and their data",
    );
  }

  await session.client.call("DELETE /v1/machines/:id", { path: { id: machine.id } });

  const waiting = options.block ? waitUntilGone(session, machine.id, options) : Promise.resolve([]);
  const left = await tellOnInterrupt(continuation(machine), waiting);
  const name = callMachine(machine);
  print(options.block ? `Machine ${name} removed` : `Triggered machine ${name} removal`);

  if (machine.isReplaced) {
    tell(
      "Hint: another host has its address; if the machine was reinstalled, run flotillactl bootstrap cluster.toml to enrol it again",
    );
  }

  // The member at a reinstalled machine's address may be its healthy successor.
  const { members = [] } = machine.isReplaced ? await session.client.call("GET /v1/members") : {};
  if (machine.member && !members.some(({ id, status }) => id === machine.member && status !== "down")) {
    tell(
      `Warning: member ${machine.member} on this machine still counts towards the quorum; to remove it, run flotillactl member remove ${machine.member}`,
    );
  }

  if (left.length > 0) {
    tell(
      `The machine is unreachable. These units may still be running on it, and will be stopped if it reconnects: ${left.join(", ")}`,
    );

    tell(
      `Hint: if the machine is permanently powered off, run flotillactl machine confirm-dead ${machine.id}`,
    );
  }

  const global = command.optsWithGlobals<GlobalOptions>();
  if ((machine.mesh || global.hasMesh) && !machine.isReplaced) {
    tell(
      "Warning: the machine is still in the mesh; delete it from cluster.toml unless you have reinstalled it, and run flotillactl bootstrap",
    );
  }

  const publicAddress = publicAddressOf(global, machine);
  for (const advice of await adviseOnRecords(session.client, [
    { action: "delete", machine, publicAddress },
  ])) {
    tell(`Warning: ${advice}`);
  }

  if (options.block) {
    await warnOfUnplacedUnits(session);
  }
}

/** An empty machine may be removed although it answers, because the cluster may have lost its login there for good. */
async function hasUnitsOrData({ client }: Session, { id, units }: MachineView): Promise<boolean> {
  if (units > 0) {
    return true;
  }

  const { datasets } = await client.call("GET /v1/datasets", { query: {}, serverWaitMs: DATASETS_MS });
  return datasets.some(
    ({ state, directories }) =>
      state !== "orphaned" && directories.some(({ role, machine }) => role === "newest" && machine.id === id),
  );
}

const continuation = ({ id, name }: MachineView): string =>
  `the removal of machine ${name ?? id} continues in the background; to cancel it, run flotillactl machine undrain ${name ?? id}`;

/** Waits until the machine is removed. Returns the units that may still run there because nobody reaches it. */
function waitUntilGone(session: Session, id: string, options: WaitOptions): Promise<readonly string[]> {
  let preparations = 0;
  let hasBegun = false;
  return follow(session.clock, { pauseMs: POLL_MS, timeoutMs: timeoutMsOf(options) }, async () => {
    const { machines, leftBehind = [] } = await session.client.machines();
    const machine = machines.find((one) => one.id === id);
    if (machine === undefined) {
      return { result: leftBehind.find((one) => one.id === id)?.units ?? [] };
    }

    if (hasBegun && machine.status !== "removing") {
      throw new FlotillaError("drain-ended", `the removal of machine ${callMachine(machine)} was cancelled`);
    }

    hasBegun ||= machine.status === "removing";
    expectProgress(machine);

    // The default timeout applies to each move, and does not run during a preparatory snapshot, which may take any time.
    const { drain, statusReason } = machine;
    if (drain?.step !== undefined) {
      preparations++;
    }

    const activity = drain?.step ?? (drain?.moving ? `moving ${drain.moving}` : (statusReason ?? ""));
    return {
      stage: isPatient(options) ? "" : `${drain?.left} ${preparations}`,
      progress: `removing ${callMachine(machine)}: ${activity}`,
      onTimeout: () => {
        throw new FlotillaError("timed-out", `machine ${id} is still being removed: ${activity}`, {
          hint: continuation(machine),
        });
      },
    };
  });
}

/** Throws if none of the remaining units can move. */
function expectProgress(machine: MachineView): void {
  const { statusReason, drain } = machine;
  if (!drain || drain.moving !== null || drain.left === 0 || drain.stuck.length < drain.left) {
    return;
  }

  // The units of a group share their reason.
  const reasons = new Set(drain.stuck.map(({ reason }) => `\n  ${reason.replaceAll("\n", "\n  ")}`));
  throw new FlotillaError(
    "data-loss",
    `machine ${callMachine(machine)} keeps its units, because ${statusReason}:${[...reasons].join("")}`,
    { hint: `make room for these units elsewhere, or unload them; ${continuation(machine)}` },
  );
}

/** A unit may have fitted only on the removed machine, or have left its latest data on a lost one. */
async function warnOfUnplacedUnits({ client }: Session): Promise<void> {
  const { units } = await client.units();
  for (const unit of units) {
    const problem = unit.partOf === undefined ? runProblem(unit) : undefined;
    if (problem?.kind === "unit-unplaced" && problem.detail) {
      tell(`Warning: ${unit.name} ${problem.summary}: ${problem.detail}`);
    }
  }
}
