// The check with which a command of the client makes sure that a machine does not answer, before it treats the machine as gone.

import type { Command } from "commander";
import {
  isOutOfContact,
  refuseIfAnswering,
  type SoughtMachine,
  type Workstation,
} from "../../api/client/evidence.ts";
import type { MachineView } from "../../api/contract/machine.ts";
import type { GlobalOptions } from "../arguments/global-options.ts";
import { tell } from "../output/terminal.ts";
import type { Session } from "../session.ts";

/** @throws FlotillaError `machine-alive` */
export function expectAbsent(
  command: Command,
  { signal, connection }: Session,
  machines: readonly SoughtMachine[],
  risk: string,
): Promise<void> {
  const workstation: Workstation = {
    lookFor: async (machine) => {
      // SSH is loaded only when it is used, for a quick start.
      const { lookForMachine } = await import("../connection/workstation.ts");
      return lookForMachine(command.optsWithGlobals<GlobalOptions>(), machine, signal, connection.dial);
    },
    warn: (message) => tell(`Warning: ${message}`),
  };

  return refuseIfAnswering(workstation, machines, risk);
}

/** Checks those of the concerned machines with which the cluster has lost contact. @throws FlotillaError `machine-alive` */
export async function expectAbsentIfOutOfContact(
  command: Command,
  session: Session,
  isConcerned: (machine: MachineView) => boolean,
  risk: string,
): Promise<void> {
  const { machines } = await session.client.machines();
  await expectAbsent(command, session, machines.filter(isConcerned).filter(isOutOfContact), risk);
}
