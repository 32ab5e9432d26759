// The cards with which the web UI reports writes that a failover has left behind on a service's former machine.

import type { VNode } from "preact";
import type { UnitView } from "../api/contract/unit.ts";
import { projectOf } from "../features/containers/options/compose.ts";
import {
  describeComparison,
  describeLostWrites,
  type LostWritesView,
  recoveryCommand,
} from "../features/datasets/routes/lost-writes.ts";
import type { ViewContext } from "./actions.ts";
import { card, h, machineLink, time, unitLink } from "./pieces.ts";

export const lossCards = (context: ViewContext, units: readonly UnitView[]): readonly VNode[] =>
  units.flatMap((unit) => unit.lostWrites?.toReversed().map((loss) => lossCard(context, unit, loss)) ?? []);

function lossCard({ live, nowMs }: ViewContext, unit: UnitView, loss: LostWritesView): VNode {
  const { machine, at } = loss;
  const isReachable = live.cluster.machines.get(machine.id)?.status === "ready";
  const command = recoveryCommand(unit.name, loss);
  const invitation =
    command === undefined
      ? ""
      : ` To ${loss.older ? "use them instead" : "read them"}${isReachable ? "" : " when it is back"}:`;

  return card(
    { class: "outage loss", key: `loss ${unit.name} ${at}` },
    [unitLink(unit.name, projectOf(unit)), ` ${describeLostWrites(loss)}`],
    time(Date.parse(at), nowMs),
    h(
      "p",
      {},
      loss.older ? "Data are set aside on " : "They are set aside on ",
      machineLink(machine),
      `; ${describeComparison(loss)}.${invitation}`,
    ),
    command !== undefined && h("pre", {}, command),
    h(
      "p",
      { class: "soft" },
      loss.isMachineRemoved
        ? "This notice stays for a week."
        : `This notice stays until ${loss.changes || loss.older ? "" : "the data prove unchanged, or "}you remove that directory with flotillactl data delete.`,
    ),
  );
}
