import type { Fault } from "../fault.ts";
import { guardFaults } from "./guard.ts";
import { maintenanceFaults } from "./maintenance.ts";
import { memberFaults } from "./member.ts";
import { networkFaults } from "./network.ts";
import { powerFaults } from "./power.ts";
import { surroundingFaults } from "./surroundings.ts";
import { unitFaults } from "./unit.ts";

/** Everything that chaos may do to a machine; a round does one of them, or two. */
export const faults: readonly Fault[] = [
  ...powerFaults,
  ...networkFaults,
  ...memberFaults,
  ...maintenanceFaults,
  ...guardFaults,
  ...unitFaults,
  ...surroundingFaults,
];
