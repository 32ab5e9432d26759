import type { SimulatedMachine } from "../machine/machine.ts";
import type { SimulatedMember } from "./member.ts";
import type { Membership } from "./membership.ts";
import type { Operators } from "./operators.ts";
import type { World } from "./world.ts";

/** Who takes part in a run. */
export interface Stage {
  /** All that ever were. */
  readonly members: SimulatedMember[];
  readonly machines: readonly SimulatedMachine[];
  readonly membership: Membership;
  readonly operators: Operators;
  readonly world: World;
}

export const isLeading = ({ running }: SimulatedMember) => running?.leadership?.leading() !== undefined;
