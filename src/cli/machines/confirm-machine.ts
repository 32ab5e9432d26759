import type { MachineView } from "../../api/contract/contract.ts";
import { FlotillaError } from "../../error.ts";
import { callMachine } from "../output/machine-name.ts";
import { askFor, tell } from "../output/terminal.ts";
import type { Session } from "../session.ts";

/** Before a step that cannot be undone, the user names the machine again: with --confirm or on the terminal. */
export async function confirmMachine(
  machine: Pick<MachineView, "id" | "address" | "name">,
  warning: string,
  given: string | undefined,
  { signal }: Session,
): Promise<void> {
  if (given === undefined) tell(warning);
  const again = given ?? (await askFor("Its name, address or id again", signal));
  const known = [machine.id, machine.address, machine.name];
  // A machine that was removed has no address.
  if (again?.trim() && known.includes(again.trim())) return;
  throw new FlotillaError("not-confirmed", `nothing was done: ${callMachine(machine)} was not named again`, {
    hint: `type it on the terminal, or give --confirm ${machine.address || machine.id}`,
  });
}
