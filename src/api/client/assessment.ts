// `flotillactl top` and the web UI give the same verdict on the cluster that they watch. `assess` derives it once, from
// the problems and counts of `cluster status` and from the outages in the events.

import { type Counts, countCluster, formatCount } from "../contract/counts.ts";
import { type ClusterView, findProblems } from "../contract/health.ts";
import type { EventView } from "../contract/member.ts";
import { callMachine } from "../contract/problem.ts";
import { healthWord } from "../contract/run-problem.ts";
import type { UnitView } from "../contract/unit.ts";
import { isLaunched } from "../contract/unit-status.ts";
import { plural } from "../contract/words.ts";
import { type Notice, noticesIn, type Shown, showUnit } from "./conditions.ts";
import { type Move, movesIn } from "./moves.ts";
import { type Outage, recentOutages } from "./outages.ts";
import { troubledUnits } from "./service.ts";
import type { WatchedCluster } from "./watched-cluster.ts";

export interface Assessment {
  readonly verdict: Shown;
  /** The counts, in one line. */
  readonly summary: string;
  readonly notices: readonly Notice[];
  /** One for each loss of writes that is still reported. */
  readonly losses: readonly Notice[];
  readonly outages: readonly Outage[];
  readonly moves: readonly Move[];
  show(unit: UnitView): Shown;
}

export function assess(cluster: WatchedCluster, events: readonly EventView[], nowMs: number): Assessment {
  const view: ClusterView = {
    leader: cluster.leader,
    members: [...cluster.members.values()],
    machines: [...cluster.machines.values()],
    units: [...cluster.units.values()],
    volumes: [...cluster.volumes.values()],
  };

  const problems = findProblems(view, nowMs);
  const counts = countCluster(view);
  const found = {
    notices: noticesIn(cluster, problems, events),
    losses: problems.flatMap(({ kind, unit = "", summary, detail = "" }) =>
      kind === "writes-lost" ? { units: [unit], what: summary, why: detail } : [],
    ),
    outages: recentOutages(cluster, events, nowMs),
    moves: movesIn(cluster.units),
  };

  const troubled = troubledUnits(view.units, found.notices);
  return {
    ...found,
    verdict: verdictOn(view, counts, found),
    summary: summarize(view, counts),
    show: (unit) => showUnit(unit, troubled.has(unit.name)),
  };
}

function verdictOn(
  { machines }: ClusterView,
  { units }: Counts,
  { notices, losses, outages, moves }: Pick<Assessment, "notices" | "losses" | "outages" | "moves">,
): Shown {
  const trouble = (words: string): Shown => ({ condition: "trouble", words });
  if (moves[0]?.isOutage) return trouble("Outage during a move");
  if (outages.some(({ overMs }) => overMs === undefined)) return trouble("Outage in progress");

  const count = notices.length + losses.length;
  if (count > 0) return trouble(`${plural(count, "problem needs", "problems need")} attention`);

  // A new leader knows no problem yet, even if every machine is dead.
  const unseen = machines.filter(({ status }) => status === "connecting" || status === "unknown").length;
  if (unseen > 0) return { condition: "unknown", words: `Connecting to ${plural(unseen, "machine")}` };

  const awaited = units.all - units.good;
  if (awaited > 0) return { condition: "changing", words: `Waiting for ${plural(awaited, "unit")}` };

  return { condition: "well", words: "Cluster is healthy" };
}

function summarize({ leader, machines, units }: ClusterView, counts: Counts): string {
  const leading = machines.find(({ role }) => role === "leader");
  return [
    `${formatCount(counts.units)} units ${healthWord(units.filter(isLaunched))}`,
    `${formatCount(counts.machines)} machines ready`,
    `${formatCount(counts.members)} members up`,
    leader === null ? "no leader" : `leader ${leading ? callMachine(leading) : leader}`,
  ].join(", ");
}
