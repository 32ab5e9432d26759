import type { LeaderContext } from "../../../core/leader/context.ts";
import type { MachineLink } from "../../../core/machine/link.ts";
import { FlotillaError } from "../../../util/error.ts";

/** @throws FlotillaError `machine-away` */
export function linkTo({ controllers }: Pick<LeaderContext, "controllers">, machine: string): MachineLink {
  const link = controllers.get(machine)?.link;
  if (!link) throw new FlotillaError("machine-away", `machine ${machine} is not connected`);
  return link;
}
