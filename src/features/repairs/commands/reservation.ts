// A command that writes to the data of a stopped service must not race with its start or move. This file reserves the
// service for the time of such a command. ../requests.ts is the leader's side.

import { randomBytes } from "node:crypto";
import type { UnitView } from "../../../api/contract/unit.ts";
import { debug, showProgress, tell } from "../../../cli/output/terminal.ts";
import { type Session, uninterruptible } from "../../../cli/session.ts";
import { describeError, FlotillaError } from "../../../util/error.ts";
import type { UnitCommand } from "../scripts/command.ts";

/** Covers the leader's waits in one request. */
const serverWaitMs = 60_000;

type Repair = Pick<UnitCommand, "unit" | "id">;

export const commandId = (): string => randomBytes(6).toString("hex");

/** Calls `work` with the ID for a command. A stopped or crashing service is reserved for that command, and its data are then saved. */
export async function withReservation<T>(
  session: Session,
  unit: UnitView,
  work: (id: string) => Promise<T>,
): Promise<T> {
  const repair = { unit: unit.name, id: commandId() };
  if (unit.isGlobal || !(await begin(session, repair))) return work(repair.id);

  try {
    return await work(repair.id);
  } finally {
    const problems = await end(session, repair).catch((error) => [describeError(error)]);
    for (const problem of problems) {
      tell(`Warning: changes to the data of ${unit.name} may not be replicated: ${problem}`);
    }
  }
}

async function begin(session: Session, body: Repair): Promise<boolean> {
  showProgress(`Preparing ${body.unit}`);
  try {
    for (;;) {
      const { status } = await session.client.call("POST /v1/repairs", { body, serverWaitMs });
      if (status !== "preparing") return status === "ready";
    }
  } catch (error) {
    const code = error instanceof FlotillaError ? error.code : undefined;

    // With a read-only role, the machine still permits what needs no reservation.
    if (code === "forbidden") return false;

    // This only saves time, because an unused reservation expires.
    if (code === "interrupted" || code === "repair-failed") {
      await end(session, body).catch((other) => debug(describeError(other)));
    }

    throw error;
  } finally {
    showProgress(undefined);
  }
}

async function end(session: Session, body: Repair): Promise<readonly string[]> {
  const { client } = uninterruptible(session);
  showProgress(`Saving the data of ${body.unit}`);

  try {
    for (;;) {
      const { problems } = await client.call("POST /v1/repairs/end", { body, serverWaitMs });
      if (problems) return problems;
    }
  } finally {
    showProgress(undefined);
  }
}
