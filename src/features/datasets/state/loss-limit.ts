// The cluster's default for MaxDataLoss=. ../decisions/loss-limit.ts reads it.

import { type ApplyContext, done, request } from "../../../core/cluster/command.ts";
import type { Answer } from "../../../core/cluster/state.ts";
import { introducedIn } from "../../../core/format.ts";

declare module "../../../core/cluster/state.ts" {
  interface ClusterState {
    /** max_data_loss of the cluster file, as the user wrote it; null without that key. */
    maxDataLoss: string | null;
  }
}

export const lossLimitCommands = {
  "set-max-data-loss": request(setMaxDataLoss, { format: introducedIn["loss-limit"] }),
};

function setMaxDataLoss({ state, changes }: ApplyContext, { limit }: { limit: string | null }): Answer {
  state.maxDataLoss = limit;

  // A service that waits for its machine may be within the new limit.
  for (const unit of state.newestData.keys()) changes.units.add(unit);
  return done();
}
