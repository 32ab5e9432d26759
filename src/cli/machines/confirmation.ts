// Some commands could stop services or run them twice if they were given the wrong machine. They use this prompt, which
// makes the user name the machine again.

import type { MachineView } from "../../api/contract/machine.ts";
import { FlotillaError } from "../../util/error.ts";
import { askFor, tell } from "../output/terminal.ts";
import type { Session } from "../session.ts";
import { callMachine } from "./names.ts";

/** Before a step that cannot be undone, the user names the machine again: with --confirm or on the terminal. */
export async function confirmMachine(
  machine: Pick<MachineView, "id" | "address" | "name">,
  warning: string,
  given: string | undefined,
  { signal }: Session,
): Promise<void> {
  if (given === undefined) tell(warning);
  const again = given ?? (await askFor("Type the machine's name, address or ID to confirm", signal));
  const known = [machine.id, machine.address, machine.name];

  // A machine that was removed has no address.
  if (again?.trim() && known.includes(again.trim())) return;

  throw new FlotillaError(
    "not-confirmed",
    `nothing was changed: machine ${callMachine(machine)} was not confirmed`,
    {
      hint: `type its name at the prompt, or use --confirm ${machine.address || machine.id}`,
    },
  );
}
