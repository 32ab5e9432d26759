import { confirmed, machineRefOf } from "../../../api/routes/leading.ts";
import { route } from "../../../api/server/route.ts";
import { supports } from "../../../core/format.ts";
import { resultOf } from "../../../core/leader/requests/answer.ts";
import { requestElection, restoreRequest } from "../../replica-sets/requests/replica-sets.ts";
import { backupRolesOf, verifierOf } from "../decisions/backup-roles.ts";
import { checkRestoreInto, mountsNeededBy, restoreTargetOf } from "../decisions/restore-into.ts";
import type { IntoTarget } from "../scripts/backup-script.ts";
import { snapshotsIn } from "../scripts/snapshots.ts";
import { expectPointInTime, homeOf } from "./backup.ts";
import { restoreIntoAnswer, restoreIntoRequest } from "./backup-contract.ts";
import { chooseSnapshot } from "./choose-snapshot.ts";

// This is not an action of POST /v1/backups, so that no mistake can turn it into a restore of the source.
export const restoreIntoRoute = route("POST /v1/backups/into", "operate", {
  summary: "Take one step of restoring a snapshot of one service into another",
  body: restoreIntoRequest,
  answer: restoreIntoAnswer,
  handle: async ({ leading, body, key, signal }) => {
    await confirmed(leading);
    const { leader, machineRequests, requests } = leading;
    const { attempt, limitS, time } = body;
    const roles = restoreTargetOf(leader.view, body.into);
    const { unit, by, restore, launched } = roles;
    const home = homeOf(leading, roles);
    const target: IntoTarget = { attempt, service: unit, restore, settings: verifierOf(roles) };
    const mounts = mountsNeededBy(leader.view, unit);
    const answer = { unit, machine: machineRefOf(leading, home.id), launched: [...launched], mounts };
    if (body.do === "check" || body.do === "stage") {
      const source = backupRolesOf(leader.view, body.unit);
      const form = checkRestoreInto(leader.view, source, roles);
      if (time !== undefined) expectPointInTime(leading, source, "ask");
      if (body.do === "check") return answer;
      const from = homeOf(leading, source);
      const listed = await machineRequests.backup(from, source.by, { do: "list" }, limitS);
      const { id } = chooseSnapshot(snapshotsIn(listed), body.snapshot);
      const transfer = {
        source: { service: source.unit, by: source.by, settings: verifierOf(source) },
        target: { ...target, by },
        ...{ ...form, snapshot: id, time, limitS },
      };
      await machineRequests.transfer(from, home, transfer, signal);
      return answer;
    }
    const origin = (await machineRequests.backup(home, by, { do: body.do, ...target }, limitS)).trim();
    if (body.do === "swap" && leader.view.state.replicaSets.has(unit))
      await requestElection(requests, unit, (now) => restoreRequest(now, home.id, origin), key);
    if (body.do === "keep" && supports(leader.view.state, "datasets")) {
      const event = { kind: "data-rewound", unit, machine: home.id, snapshot: origin } as const;
      resultOf(await leader.propose(event, `restored/${unit}/${attempt}`));
    }
    return answer;
  },
});
