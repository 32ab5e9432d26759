import { findProblems } from "../../../api/contract/health/verdict.ts";
import { type Leading, machineRefOf, revisionOf } from "../../../api/routes/leading.ts";
import { afterOthers, inTurns } from "../../../api/routes/turns.ts";
import { route } from "../../../api/server/route.ts";
import { viewCluster } from "../../../api/views/cluster.ts";
import { failingGroups } from "../../../api/views/failing.ts";
import { draftOf, type InPieces } from "../../../core/schedule/draft.ts";
import { FlotillaError } from "../../../util/error.ts";
import { type Looks, lookAhead } from "../controller/look.ts";
import { type Loss, rehearseLoss } from "../decisions/loss.ts";
import { type MachineLossView, readyAnswer, readyQuery } from "./ready-contract.ts";
import {
  badBackups,
  isLeadersMachine,
  lateBackups,
  type Present,
  presentOf,
  viewLoss,
  waitingGroups,
} from "./view.ts";

export const readyRoutes = [
  route("GET /v1/ready", "read", {
    summary: "Simulate the failure of each machine, without changing anything",
    query: readyQuery,
    answer: readyAnswer,
    handle: async ({ leading, query: { machine, look }, signal }) => {
      const { view, controllers } = leading.leader;
      if (machine !== undefined && !view.state.machines.has(machine))
        throw new FlotillaError("machine-not-found", `no such machine: ${machine}`);
      const { present, losses, ...now } = await afterOthers(() =>
        inTurns(rehearse(leading, machine), signal),
      );
      const looks = look ? await lookAhead(view, controllers, losses) : undefined;
      const machines = await inTurns(viewLosses(leading, losses, looks, present), signal);
      return { ...now, machines, silent: (looks?.silent ?? []).map((id) => machineRefOf(leading, id)) };
    },
  }),
];

/** Tries the loss of each machine, or of `only`, with the cluster as it is at the beginning. */
function* rehearse(leading: Leading, only: string | undefined) {
  const cluster = yield* viewCluster(leading);
  const problems = findProblems(cluster);
  const failing = failingGroups(leading, problems);
  const situation = leading.leader.situation();
  const now = {
    ...revisionOf(leading),
    present: presentOf(cluster, failing, situation.wallMs),
    problems,
    waiting: waitingGroups(leading),
    failing,
    lateBackups: lateBackups(situation.view.state),
    badBackups: badBackups(situation.view.state),
  };
  const draft = yield* draftOf(situation.view);
  const losses = new Map<string, Loss>();
  for (const machine of [...draft.view.state.machines.values()].sort((a, b) => (a.id < b.id ? -1 : 1))) {
    if (only !== undefined && machine.id !== only) continue;
    const hasLeader = isLeadersMachine(leading, machine);
    losses.set(machine.id, yield* rehearseLoss(situation, draft, machine.id, hasLeader));
  }
  return { ...now, losses };
}

function* viewLosses(
  leading: Leading,
  losses: ReadonlyMap<string, Loss>,
  looks: Looks | undefined,
  present: Present,
): InPieces<MachineLossView[]> {
  const views: MachineLossView[] = [];
  for (const [id, loss] of losses) {
    const machine = leading.leader.view.state.machines.get(id);
    if (machine) views.push(viewLoss(leading, machine, loss, looks, present));
    yield;
  }
  return views;
}
