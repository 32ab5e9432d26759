// The key max_data_loss of cluster.toml: what `init` writes, and how bootstrap stores it.

import { type ClusterPass, planForCluster, type Step } from "../../../bootstrap/step.ts";
import { awaitFormat, canStore } from "../../../bootstrap/storage-format.ts";
import { parseLossLimit } from "../options/loss-limit.ts";

/** It leaves room for the lease, the failover delay, and a few slow or failed copies. */
export const usualLossLimit = "5min";

function explainLimit(limit: string | undefined, isSync: boolean): string[] {
  if (limit === undefined) {
    if (isSync) return [];

    return [
      "If a machine dies, its services with data wait for it, because a failover from a copy would lose their last writes",
      `To fail over automatically, set max_data_loss = "${usualLossLimit}" in cluster.toml, which accepts the loss of that much`,
    ];
  }

  return parseLossLimit(limit) === 0
    ? ["If a machine dies, its services with copies wait for it, or for flotillactl data accept-loss"]
    : [
        `A failover from a copy may lose the last writes without asking; max_data_loss limits that to ${limit}`,
      ];
}

/** Unlike the other settings, the limit ends when its key is deleted: the consent to a loss must be in the file. */
export const lossLimit: Step<ClusterPass> = {
  suggest: ({ maxDataLoss, isSync, machines }) => ({
    settings: [
      "",
      "# A failover from a copy or a backup loses the last writes, usually those of some seconds. This much may be lost without asking.",
      '# With "0", or without the key, a service waits for its machine. MaxDataLoss= sets the limit of one service.',
      maxDataLoss === undefined
        ? `# max_data_loss = "${usualLossLimit}"`
        : `max_data_loss = ${JSON.stringify(maxDataLoss)}`,
    ],
    notes: machines.length > 1 ? explainLimit(maxDataLoss, isSync) : [],
  }),

  async *plan(pass) {
    const { client, file, restore } = pass;
    const limit = file.max_data_loss ?? null;

    // The dry run of a restore or of an upgrade has no cluster that could answer.
    const present = (await canStore(pass, "loss-limit"))
      ? (await client.call("GET /v1/max-data-loss")).limit
      : (restore?.state.maxDataLoss ?? null);
    if (present === limit) return;

    const changes = [limit === null ? "remove max_data_loss" : `set max_data_loss to ${limit}`];
    const apply = async (): Promise<string[]> => {
      const meanwhile =
        "max_data_loss is not set yet, so services without MaxDataLoss= wait for a failed machine";
      if (!(await awaitFormat(pass, "loss-limit", meanwhile))) return [];

      await client.call("POST /v1/max-data-loss", { body: { limit } });
      return changes;
    };

    yield planForCluster(pass, { changes, apply });
  },
};
