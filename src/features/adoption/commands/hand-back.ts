// `flotillactl destroy --keep-running` stops a service in the cluster, and has the leader hand it to its machine. The
// failure of an adoption takes the same path. ../requests.ts does the work.

import type { AnswerOf, BodyOf } from "../../../api/client/client.ts";
import { unitNamesOf } from "../../../cli/arguments/unit-args.ts";
import { tellOnInterrupt } from "../../../cli/exit.ts";
import { callOnTerminal } from "../../../cli/machines/names.ts";
import { print, showProgress, tell } from "../../../cli/output/terminal.ts";
import type { Session } from "../../../cli/session.ts";
import { throwOnFailures } from "../../../cli/units/failures.ts";
import { expandGlobs } from "../../../cli/units/selection.ts";
import { waitForUnits } from "../../../cli/units/wait.ts";
import { FlotillaError, hasCode } from "../../../util/error.ts";

type Shares = BodyOf<"POST /v1/hand-back">["shares"];
type Kept = AnswerOf<"POST /v1/hand-back">["kept"];

/** As long as the machine may take to copy the data. */
const serverWaitMs = 3_600_000;

/** Stops the units of the shares, and leaves them to their machines. */
export async function handBack(
  session: Session,
  names: readonly string[],
  shares: Shares,
  { isUndo = false, timeoutMs = serverWaitMs },
): Promise<Kept> {
  const { client } = session;
  const own = [...new Set(shares.flatMap((share) => share.names))];
  const all = own.length === 0 ? [] : (await client.units({ names: own })).units;
  const before = all.filter(({ partOf }) => partOf === undefined);
  const loaded = before.filter(({ desired }) => desired !== "inactive").map(({ name }) => name);

  try {
    if (loaded.length > 0) {
      await client.stop(loaded);
      const wait = { names: loaded, goal: "stopped", timeoutMs, isPatient: true } as const;
      await throwOnFailures(session, await waitForUnits(session, wait), timeoutMs);
    }

    showProgress("moving the data and settings to their usual paths");
    return (
      await client.call("POST /v1/hand-back", { body: { names: [...names], shares, isUndo }, serverWaitMs })
    ).kept;
  } catch (error) {
    const launched = before.filter(({ desired }) => desired === "launched").map(({ name }) => name);
    const remaining =
      launched.length === 0 || hasCode(error, "interrupted")
        ? []
        : (await client.units({ names: launched })).units;
    if (remaining.some(({ isDestroyed }) => !isDestroyed)) {
      await client.desire({ names: launched, desired: "launched" });
      tell(`Note: ${launched.join(", ")} stays in the cluster, and starts again`);
    }

    throw error;
  } finally {
    showProgress(undefined);
  }
}

export async function keepRunning(
  session: Session,
  given: readonly string[],
  timeoutMs: number,
): Promise<void> {
  const { client } = session;
  const names = unitNamesOf(await expandGlobs(client, given));
  const present = (await client.units({ names })).units
    .filter(({ isDestroyed }) => !isDestroyed)
    .map(({ name }) => name);
  const again = `run flotillactl destroy --keep-running ${names.join(" ")} again to finish`;
  const finish = (some: readonly string[], shares: Shares): Promise<Kept> =>
    tellOnInterrupt(`the service may be down; ${again}`, handBack(session, some, shares, { timeoutMs }));

  const report = (kept: Kept): void => {
    for (const { machine, names } of kept) {
      for (const name of names) print(`Unit ${name} handed back to ${callOnTerminal(machine)}`);
    }
  };

  // An interrupted run may have destroyed a unit already.
  for (const name of names.filter((one) => !present.includes(one))) {
    const kept = await finish([name], []);
    if (kept.length === 0) {
      throw new FlotillaError("unit-not-found", `no such unit: ${name}`, {
        hint: "run flotillactl list-unit-files to see all units",
      });
    }

    report(kept);
  }

  if (present.length === 0) return;

  const { shares } = await client.call("POST /v1/hand-back/check", {
    body: { names: present },
    serverWaitMs,
  });
  report(await finish(present, shares));
  tell("Note: failover, health checks, backups and replication have ended for these units");
}
