import { isUnderWay } from "../../cluster/rollouts.ts";
import type { RolloutView } from "../contract/contract.ts";

export const isInProgress = ({ status }: RolloutView): boolean => isUnderWay({ phase: status });
