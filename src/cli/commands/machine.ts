// The core provides the subcommands of `flotillactl machine` that change which machines a cluster has or trusts. This
// file lists them in the order of the help. Their code is in ../machines/, and the maintenance feature adds drain and
// reboot.

import type { Command } from "commander";
import { registerAdd } from "../machines/add.ts";
import { registerAdopt } from "../machines/adopt.ts";
import { registerConfirmDead } from "../machines/confirm-dead.ts";
import { registerFencing } from "../machines/fencing.ts";
import { registerRemove } from "../machines/remove.ts";
import { define as listings } from "./listings.ts";

export function define(machine: Command): void {
  listings["list-machines"](machine.command("list").description("list the machines, as list-machines does"));
  registerAdd(machine);
  registerAdopt(machine);
  registerRemove(machine);
  registerConfirmDead(machine);
  registerFencing(machine);
}
