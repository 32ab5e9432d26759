// `flotillactl why` explains where a unit is, and why no other machine has it. This route collects the facts: the
// unit's view, its last placements and events, and the reasons of each other machine. ../commands/why.ts turns them
// into sentences.

import { z } from "zod";
import { machineRef, type Of, revision, unitName } from "../../../api/contract/common.ts";
import { clusterEvent } from "../../../api/contract/member.ts";
import type { UnitView } from "../../../api/contract/unit.ts";
import { historyEntryView, reason, unitView } from "../../../api/contract/unit.ts";
import { processStatus } from "../../../api/contract/unit-status.ts";
import { refer, revisionOf } from "../../../api/routes/leading.ts";
import { viewEvents } from "../../../api/routes/member.ts";
import { viewHistory } from "../../../api/routes/placement.ts";
import { route } from "../../../api/server/route.ts";
import { nameReason, viewUnit } from "../../../api/views/unit.ts";
import type { MachineRecord } from "../../../core/cluster/state.ts";
import type { Leader } from "../../../core/leader/leader.ts";
import { refusals } from "../../../core/schedule/constraint.ts";
import { refuseGlobal } from "../../../core/schedule/fleet-rules.ts";
import type { Refusal } from "../../../core/schedule/refusal.ts";
import { placementRefusals } from "../../../core/schedule/schedule.ts";
import type { View } from "../../../core/schedule/view.ts";
import { isWanted } from "../../../core/schedule/wanted.ts";
import { FlotillaError } from "../../../util/error.ts";
import { transferView, viewTransfers } from "../../datasets/routes/transfers.ts";
import { describeResult } from "../../health/state.ts";

export const whyAnswer = z.strictObject({
  revision,
  unit: unitView,
  machineProblem: z
    .string()
    .optional()
    .describe("why the unit's machine cannot be used although it responds"),
  lastFailure: z
    .string()
    .optional()
    .describe("the result or exit status of a unit that has failed or keeps crashing"),
  transfers: z
    .array(transferView)
    .optional()
    .describe("the replications, backups and restores in progress in its group"),
  group: z.array(unitName).describe("the units that must run on the same machine, including this unit"),
  stays: z.array(historyEntryView).describe("the last two placements, oldest first"),
  others: z
    .array(z.strictObject({ machine: machineRef, reasons: z.array(reason) }))
    .describe(
      "the other machines, with the reasons why they cannot run the unit; an empty list of reasons means that the machine can run it",
    ),
  events: z.array(clusterEvent).describe("the last five events about the unit, oldest first"),
});

export type WhyAnswer = Of<typeof whyAnswer>;

const PLACEMENTS = 2;
const EVENTS = 5;

export const whyRoutes = [
  route("GET /v1/units/:name/why", "read", {
    summary: "Explain the placement of a unit, and why other machines cannot run it",
    answer: whyAnswer,
    handle: async ({ leading, path: { name } }) => {
      const { view } = leading.leader;
      const unit = viewUnit(leading.leader, name);
      if (!unit) throw new FlotillaError("unit-not-found", `no such unit: ${name}`);

      const lastFailure = await lastFailureOf(leading.leader, unit);
      const transfers = await viewTransfers(leading.leader, name);
      const machines = [...view.state.machines.values()].sort((a, b) => (a.id < b.id ? -1 : 1));
      const others = unit.isTemplate ? [] : machines.filter(({ id }) => !isOn(view, name, id));
      const home = view.state.machines.get(unit.machine?.id ?? "");
      const machineProblem = home?.status === "up" && leading.leader.controllers.get(home.id)?.problem;

      return {
        ...revisionOf(leading),
        unit,
        ...(machineProblem ? { machineProblem } : {}),
        ...(lastFailure && { lastFailure }),
        ...(transfers.length > 0 && { transfers }),
        group: [...view.catalog.group(name)],
        stays: viewHistory(view.state, name).slice(-PLACEMENTS),
        others: others.map((machine) => ({
          machine: refer(machine),
          reasons: refusalsOn(view, name, machine).map((refusal) => nameReason(view.state, refusal)),
        })),
        events: viewEvents(view.state)
          .filter((event) => event.unit === name)
          .slice(-EVENTS),
      };
    },
  }),
];

/** systemd forgets a failure when it restarts the unit. Then, or if the machine does not answer, only the events have it. */
async function lastFailureOf({ controllers, view }: Leader, unit: UnitView): Promise<string | undefined> {
  const on = unit.observed.find((one) => one.isCrashing || processStatus(one).state === "failed");
  if (!on) return undefined;

  const asked = controllers.get(on.machine.id)?.link?.readFailure(unit.name);
  const read = await asked?.catch(() => undefined);
  if (read) return describeResult(read.result, read.status);

  const event = view.state.events.findLast((one) => one.kind === "crashed" && one.unit === unit.name);
  return on.isCrashing && event?.kind === "crashed" && "result" in event
    ? describeResult(event.result, event.status)
    : undefined;
}

const isOn = ({ state, catalog }: View, name: string, machine: string): boolean =>
  !catalog.globals.has(name) && state.placements.get(name)?.machine === machine;

/** Why a machine cannot take the unit with its whole group. */
function refusalsOn(view: View, name: string, machine: MachineRecord): readonly Refusal[] {
  if (view.catalog.globals.has(name)) return [refuseGlobal(view, name, machine) ?? []].flat();

  const group = view.catalog.group(name);
  const going = group.filter((unit) => isWanted(view, unit));
  return [
    ...refusals(view, going.length > 0 ? going : group, machine),
    ...placementRefusals(view, group, machine.id),
  ];
}
