// What a service's page says about its data: where the copies are, and what `flotillactl ready` expects of a failure.

import type { VNode } from "preact";
import { withoutIds } from "../api/client/conditions.ts";
import type { UnitView } from "../api/contract/unit.ts";
import type { BackupView } from "../features/datasets/routes/backup-view.ts";
import { describeSelection, isReady, restrictTo } from "../features/readiness/commands/report.ts";
import type { ReadyAnswer } from "../features/readiness/routes/contract.ts";
import type { ViewContext } from "./actions.ts";
import { fetched, polled, waitingWords } from "./dialog.ts";
import { assessed } from "./notices.ts";
import { ago, type Children, facts, h, line, machineWithState, section, state } from "./pieces.ts";

export function copyAge({ nowMs }: ViewContext, backup: BackupView | undefined): Children {
  const fault = backup?.problem ? "damaged" : backup?.failingSince ? "failing" : backup?.isLate && "overdue";
  return [
    backup?.at ? ago(Date.parse(backup.at), nowMs) : backup?.isUndated ? "of unknown age" : "none yet",
    fault && [" ", state("trouble", fault)],
  ];
}

/** The copies of the data of these units, if they have any. */
export function copies(context: ViewContext, units: readonly UnitView[]): VNode | null {
  const first = <Key extends keyof UnitView>(key: Key) => units.find((unit) => unit[key])?.[key];
  const dataset = first("dataset");
  const backup = first("backup");
  const volume = first("syncVolume");
  const instances = units.filter(({ replication }) => replication);
  if (!dataset && !backup && !volume && instances.length === 0) return null;

  const standby = backup?.copiedTo || backup?.lacksStandby ? backup : undefined;
  const stored = first("archive") ?? (standby ? undefined : backup);

  return facts({
    "Newest data": dataset && `${dataset.directory} on ${dataset.machine}`,
    "Synchronous copies": volume?.holders.map(({ machine, isCurrent }) =>
      line(machineWithState(context, machine), isCurrent ? " has every write" : " may lack writes"),
    ),
    "Replica set":
      instances.length > 0 &&
      instances.map(({ machine, replication: { role, lagBytes } = {} }) =>
        line(
          machine ? machineWithState(context, machine.id) : "no machine",
          ` ${role}`,
          lagBytes !== undefined && `, ${lagBytes} bytes behind`,
        ),
      ),
    Standby: standby && (standby.copiedTo ? machineWithState(context, standby.copiedTo.id) : "none"),
    "Latest copy": standby && copyAge(context, standby),
    "Latest backup": stored && [copyAge(context, stored), `, by ${stored.by}`],
    "Last verified": backup?.verifiedAt && ago(Date.parse(backup.verifiedAt), context.nowMs),
  });
}

/** The checks on the failover targets cost commands on the machines. */
const LOOK_MS = 60_000;

/** The report of `flotillactl ready --unit`. `isSafe` is undefined until the answer has arrived. */
export function readiness(
  context: ViewContext,
  units: readonly UnitView[],
): { isSafe?: boolean; report: VNode } {
  const { machines } = context.live.cluster;
  const stamp = JSON.stringify([
    assessed(context).notices.map(({ what }) => what),
    [...machines.values()].map(({ status, drain }) => [status, !drain]),
    units.map(({ machine, desired, backup }) => [machine?.id, desired, !backup?.at]),
  ]);

  const quick = polled<ReadyAnswer>(context, "/v1/ready?look=0", stamp);
  const looked = fetched<ReadyAnswer>(
    context,
    "/v1/ready",
    `${stamp} ${Math.floor(context.nowMs / LOOK_MS)}`,
  );
  const answers = [quick, looked].flatMap((one) =>
    one.kind === "here" ? restrictTo(one.value, (name) => units.some((unit) => unit.name === name)) : [],
  );

  const failing = answers.findLast((one) => !isReady(one));
  const answer = failing ?? (answers.length === 2 ? answers[0] : undefined);
  const title = "If a machine fails";
  if (!answer) return { report: section(title, null, waitingWords(looked.kind === "here" ? quick : looked)) };

  const [verdict = "", ...lines] = describeSelection(answer, context.nowMs);
  return {
    isSafe: !failing,
    report: section(
      title,
      state(failing ? "changing" : "well", verdict),
      h("p", { class: "report" }, withoutIds(lines.join("\n"), machines).trim()),
    ),
  };
}
