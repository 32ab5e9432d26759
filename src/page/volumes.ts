// The web UI's table of volumes, with the owners of each and the state of its copies.

import type { VNode } from "preact";
import type { Condition } from "../api/client/conditions.ts";
import { volumeProblem } from "../api/contract/data-problems.ts";
import { callMachine } from "../api/contract/problem.ts";
import { plural } from "../api/contract/words.ts";
import type { VolumeView } from "../features/volumes/routes/contract.ts";
import type { ViewContext } from "./actions.ts";
import { type Children, h, machineLink, rowsOf, state, unitLink } from "./pieces.ts";

export function volumesView({ live: { cluster }, redraw }: ViewContext): readonly VNode[] {
  const all = [...cluster.volumes.values()].sort((a, b) => (a.name < b.name ? -1 : 1));
  const { rows, more } = rowsOf("volumes", all, redraw);
  const title = h("h1", { tabindex: -1 }, "Volumes");
  if (all.length === 0) return [title, h("p", {}, "The cluster has no volumes.")];

  return [
    title,
    h(
      "table",
      { class: "volumes" },
      h(
        "thead",
        {},
        h(
          "tr",
          {},
          ["Volume", "State"].map((column) => h("th", { scope: "col" }, column)),
          ["Machine", "Replicas"].map((column) => h("th", { scope: "col", class: "wide" }, column)),
        ),
      ),
      h("tbody", {}, rows.map(row)),
    ),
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

const row = (volume: VolumeView): VNode =>
  h(
    "tr",
    { key: volume.unit },
    h(
      "th",
      { scope: "row" },
      h("span", { class: "name" }, volume.name),
      h("span", { class: "soft" }, `${volume.access}, `, unitLink(volume.unit)),
    ),
    h(
      "td",
      {},
      state(volumeProblem(volume) ? "trouble" : (conditions[volume.state] ?? "changing"), volume.state),
      volume.problem ? h("span", { class: "soft" }, volume.problem.message) : null,
      h("span", { class: "soft narrow" }, volume.owners.map(callMachine).join(", ")),
    ),
    h("td", { class: "wide" }, owners(volume)),
    h("td", { class: "wide" }, copies(volume)),
  );

const OWNERS = 3;

const owners = ({ owners: all }: VolumeView): Children => [
  all.slice(0, OWNERS).flatMap((one, at) => [at > 0 ? ", " : "", machineLink(one)]),
  all.length > OWNERS ? ` and ${plural(all.length - OWNERS, "other")}` : "",
];

const replicaLabels: Readonly<Record<string, string>> = { whole: "in sync", away: "offline" };

function copies({ copies: known }: VolumeView): Children {
  if (!known) return null;

  return known.each.map((copy) =>
    h(
      "span",
      { class: "line", key: copy.name },
      state(
        copy.state === "whole" ? "well" : copy.state === "away" ? "trouble" : "changing",
        replicaLabels[copy.state] ?? copy.state,
      ),
      ` on ${copy.machine ? callMachine(copy.machine) : copy.name}`,
      copy.left ? `, ${copy.left.amount.toLocaleString("en")} ${copy.left.unit} left` : "",
    ),
  );
}
