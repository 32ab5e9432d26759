import type { Command } from "commander";
import type { MachineView } from "../../../api/contract/machine.ts";
import {
  addWaitOptions,
  type DataLossOptions,
  dataLossOption,
  timeoutMsOf,
  type WaitOptions,
} from "../../../cli/arguments/change-options.ts";
import { tellLeftBehind } from "../../../cli/commands/move.ts";
import { tellOnInterrupt } from "../../../cli/exit.ts";
import { follow } from "../../../cli/follow.ts";
import { askForMachine } from "../../../cli/machines/find-machine.ts";
import { callMachine } from "../../../cli/output/machine-name.ts";
import { print } from "../../../cli/output/terminal.ts";
import { openSession, type Session } from "../../../cli/session.ts";
import { plural } from "../../../page/names.ts";
import { FlotillaError } from "../../../util/error.ts";

const pollMs = 300;

async function drain(given: string, options: WaitOptions & DataLossOptions, command: Command): Promise<void> {
  const session = await openSession(command);
  const machine = await askForMachine(session.client, given);
  const { acceptDataLoss } = options;
  const { leftBehind } = await session.client.call("POST /v1/machines/:id/drain", {
    path: { id: machine.id },
    body: { isDrained: true, acceptDataLoss },
  });
  tellLeftBehind(leftBehind);
  if (!options.block) return print(`Triggered machine ${callMachine(machine)} drain`);
  const waiting = waitUntilEmpty(session, machine.id, timeoutMsOf(options));
  await tellOnInterrupt(`the drain of machine ${machine.id} continues in the background`, waiting);
  print(`Machine ${callMachine(machine)} drained`);
}

async function undrain(given: string, _: unknown, command: Command): Promise<void> {
  const { client } = await openSession(command);
  const machine = await askForMachine(client, given);
  await client.call("POST /v1/machines/:id/drain", { path: { id: machine.id }, body: { isDrained: false } });
  print(`Machine ${callMachine(machine)} accepts units again`);
}

/** Waits until all units have left, and have started elsewhere. Throws if the remaining units cannot move, or take too long. */
export async function waitUntilEmpty(session: Session, id: string, timeoutMs: number): Promise<void> {
  await follow(session.clock, { pauseMs: pollMs, timeoutMs }, async () => {
    const { machines } = await session.client.machines();
    const machine = machines.find((one) => one.id === id);
    const state = machine?.drain;
    if (!machine || !state)
      throw new FlotillaError("drain-ended", `machine ${id} is no longer being drained`, {
        hint: "the machine was undrained or removed while this command was waiting",
      });
    if (state.left === 0 && state.moving === null) return { result: undefined };
    if (state.moving === null && state.stuck.length === state.left) throw incomplete(machine, state);

    const moving = state.moving === null ? "" : `, moving ${state.moving}`;
    return {
      progress: `draining ${callMachine(machine)}: ${plural(state.left, "unit")} left${moving}`,
      onTimeout: () => {
        throw late(machine, state, timeoutMs);
      },
    };
  });
}

type State = NonNullable<MachineView["drain"]>;

function incomplete(machine: MachineView, { stuck }: State): FlotillaError {
  const lines = stuck.map(({ unit, reason }) => `\n  ${unit}: ${reason.replaceAll("\n", "\n  ")}`);
  const which = `${stuck.length} unit${stuck.length === 1 ? "" : "s"}`;
  return new FlotillaError(
    "drain-incomplete",
    `${which} cannot leave machine ${callMachine(machine)}:${lines.join("")}`,
    {
      hint: "the drain continues, and these units move as soon as they can; you can also stop them with flotillactl stop",
    },
  );
}

function late(machine: MachineView, { left, stuck, moving }: State, timeoutMs: number): FlotillaError {
  if (left === 0)
    return new FlotillaError(
      "timed-out",
      `${moving} has left machine ${callMachine(machine)}, but has not started elsewhere after ${timeoutMs / 1000} s`,
      { hint: `run flotillactl status ${moving} to follow its start` },
    );
  const reasons = stuck.map(({ unit, reason }) => `\n  ${unit}: ${reason}`).join("");
  return new FlotillaError(
    "timed-out",
    `machine ${callMachine(machine)} still has ${plural(left, "unit")} after ${timeoutMs / 1000} s${reasons}`,
    { hint: "the drain continues in the background; run flotillactl list-machines to check its progress" },
  );
}

export function define(machine: Command): void {
  const draining = machine
    .command("drain")
    .argument("<machine>", "machine name, address, ID or ID prefix")
    .description("move all units off a machine, and schedule none there until it is undrained")
    .addOption(dataLossOption())
    .addHelpText(
      "after",
      `
Groups are moved one at a time, as with flotillactl move. Global units stay on
the machine. Units that cannot move also stay, and the reason is reported. The
machine remains drained after a reboot.`,
    );
  addWaitOptions(draining).action(drain);
  machine
    .command("undrain")
    .argument("<machine>", "machine name, address, ID or ID prefix")
    .description("allow scheduling on a drained machine again; units do not move back automatically")
    .action(undrain);
}
