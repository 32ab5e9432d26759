import type { RolloutView } from "../routes/rollout-contract.ts";
import { isUnderWay } from "../state/rollouts.ts";

export const isInProgress = ({ status }: RolloutView): boolean => isUnderWay({ phase: status });
