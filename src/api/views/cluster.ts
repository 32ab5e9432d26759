import type { InPieces } from "../../core/schedule/draft.ts";
import { viewVolumes } from "../../features/volumes/routes/hooks.ts";
import type { ClusterView } from "../contract/health.ts";
import type { UnitView } from "../contract/unit.ts";
import type { Leading } from "../routes/leading.ts";
import { machineViewer } from "../routes/machine.ts";
import { viewMembers } from "../routes/member.ts";
import { cachedUnitView, unitNames } from "./unit-cache.ts";

/** Collects the input of the health verdict. Thousands of units at once would delay lease renewals. */
export function* viewCluster(leading: Leading): InPieces<ClusterView> {
  const { leader, consensus } = leading;
  const members = viewMembers(leading);
  const units: UnitView[] = [];

  for (const name of unitNames(leader)) {
    const unit = cachedUnitView(leader, name);
    if (unit) units.push(unit);
    yield;
  }

  const machines = [...leader.view.state.machines.values()].map(machineViewer(leading));
  return { leader: consensus.id, members, machines, units, volumes: viewVolumes(leader) };
}
