// The web UI's table of volumes, with the owners of each and the state of its copies.

import type { VNode } from "preact";
import type { Condition } from "../api/client/conditions.ts";
import { volumeProblem } from "../api/contract/data-problems.ts";
import { callMachine } from "../api/contract/problem.ts";
import type { VolumeView } from "../features/volumes/routes/contract.ts";
import type { ViewContext } from "./actions.ts";
import {
  type Children,
  h,
  line,
  listOf,
  machineLink,
  rowsOf,
  soft,
  state,
  table,
  title,
  unitLink,
} from "./pieces.ts";

export function volumesView({ live: { cluster }, redraw }: ViewContext): readonly VNode[] {
  const all = [...cluster.volumes.values()].sort((a, b) => (a.name < b.name ? -1 : 1));
  const { rows, more } = rowsOf("volumes", all, redraw);
  if (all.length === 0) return [title("Volumes"), h("p", {}, "The cluster has no volumes.")];

  return [
    title("Volumes"),
    table("volumes", 2, ["Volume", "State", "Machine", "Replicas"], rows.map(row)),
    h("div", {}, more),
  ];
}

const conditions: Readonly<Partial<Record<VolumeView["state"], Condition>>> = {
  mounted: "well",
  attached: "well",
  detached: "resting",
  failed: "trouble",
  unknown: "unknown",
};

const row = (volume: VolumeView): readonly Children[] => [
  [h("span", { class: "name" }, volume.name), soft(`${volume.access}, `, unitLink(volume.unit))],
  [
    state(volumeProblem(volume) ? "trouble" : (conditions[volume.state] ?? "changing"), volume.state),
    volume.problem && soft(" ", volume.problem.message),
    h("span", { class: "soft narrow" }, volume.owners.map(callMachine).join(", ")),
  ],
  listOf(volume.owners.map(machineLink)),
  volume.copies?.each.map((copy) =>
    line(
      state(copy.state === "whole" ? "well" : copy.state === "away" ? "trouble" : "changing", copy.state),
      ` on ${copy.machine ? callMachine(copy.machine) : copy.name}`,
      copy.left && `, ${copy.left.amount.toLocaleString("en")} ${copy.left.unit} left`,
    ),
  ),
];
