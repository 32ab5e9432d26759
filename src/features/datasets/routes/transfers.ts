// Replications and backups can saturate a network. These endpoints read and set their bandwidth limit. `viewTransfers`
// shows the ones that are in progress.

import { z } from "zod";
import { type Of, unitName } from "../../../api/contract/common.ts";
import { route } from "../../../api/server/route.ts";
import type { LeaderContext } from "../../../core/leader/context.ts";
import { proposeRequest } from "../../../core/leader/requests/requests.ts";
import { withDeadline } from "../../../core/machine/ssh/lifetime.ts";
import { describeError } from "../../../util/error.ts";
import { backupUnitsInGroup } from "../decisions/spec.ts";
import { isDerived } from "../options/data.ts";

const rate = z.strictObject({
  bytesPerSecond: z.int().min(125_000).max(1_250_000_000).nullable().describe("null if there is no limit"),
});

export const transferRoutes = [
  route("GET /v1/transfer-rate", "read", {
    summary: "Get the bandwidth limit of each replication and backup",
    answer: rate,
    handle: async ({ leading }) => ({ bytesPerSecond: leading.leader.view.state.transferRate }),
  }),
  route("POST /v1/transfer-rate", "admin", {
    summary: "Change the bandwidth limit of each replication and backup, from its next run on",
    body: rate,
    answer: rate,
    handle: async ({ leading, body, key }) => {
      await proposeRequest(leading.leader, { kind: "set-transfer-rate", ...body }, key);
      return body;
    },
  }),
];

export const transferView = z.strictObject({
  by: unitName.describe("the backup or restore unit"),
  bytes: z.int().nullable().describe("approximately what it has copied so far; null if that is unknown"),
});

type TransferView = Of<typeof transferView>;

/** An explanation must not wait long for a machine that is in trouble. */
const LIMIT_MS = 5_000;

/** The runs in progress in the group of a unit, with the status that progress.sh has reported. */
export function viewTransfers(
  { view, controllers, clock, log }: LeaderContext,
  unit: string,
): Promise<TransferView[]> {
  const transfers = backupUnitsInGroup(view.catalog, unit).flatMap((by) => {
    const { link, units } = controllers.get(view.homeOf(by) ?? "") ?? {};
    if (!link || !isDerived(by) || units?.of(by).active !== "activating") return [];

    const deadline = { clock, limitMs: LIMIT_MS, what: "reading the progress", at: by };
    return withDeadline(link.measureData("progress", by), deadline).then(
      (status) => ({ by, bytes: Number(/^copied (\d+) bytes$/.exec(status)?.[1]) || null }),
      (error) => {
        log("info", describeError(error), { unit: by });
        return { by, bytes: null };
      },
    );
  });

  return Promise.all(transfers);
}
