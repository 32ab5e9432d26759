// The endpoints behind `flotillactl list-volumes` and `volume release`. The view of a volume combines the cluster's
// record with the state of its mount and its attach unit on the machines.

import { z } from "zod";
import { revision } from "../../../api/contract/common.ts";
import { revisionAnswer } from "../../../api/contract/unit.ts";
import type { RouteHooks } from "../../../api/hooks.ts";
import { machineRefOf, revisionAfter, revisionOf } from "../../../api/routes/leading.ts";
import { route } from "../../../api/server/route.ts";
import { refuseIfReachedPublicly } from "../../../core/absence/members.ts";
import type { ClusterState, MachineRecord } from "../../../core/cluster/state.ts";
import type { Leader } from "../../../core/leader/leader.ts";
import type { View } from "../../../core/schedule/view.ts";
import { isBind, isNetworkMount } from "../../../core/unit/mount.ts";
import type { Unit } from "../../../core/unit/unit.ts";
import { boundBy } from "../decisions.ts";
import { attachUnitName } from "../options.ts";
import { releaseVolume } from "../requests.ts";
import { volumeOf } from "../state/ownership.ts";
import { machineNamed } from "../state/replicas.ts";
import { isAgreed, storageProblem } from "../state/shared-directories.ts";
import { type VolumeView, volumeView } from "./contract.ts";

type VolumeSources = Pick<Leader, "view" | "controllers" | "copies">;

export function viewVolumes(leader: VolumeSources): VolumeView[] {
  const { state, catalog } = leader.view;
  const mounts = [...state.units.keys()].flatMap((name) => catalog.get(name) ?? []);
  return mounts.filter((unit) => !unit.isTemplate && unit.volume).map((mount) => viewVolume(leader, mount));
}

export function viewVolume(leader: VolumeSources, mount: Unit): VolumeView {
  const { state } = leader.view;
  const { access = "exclusive", driver, copies } = mount.volume ?? {};
  const owners = ownersOf(leader, mount);
  const problem = driver ? problemOf(state, driver.volume) : null;
  const states = owners.map((id) => stateOn(leader, mount, id));

  // A machine that is not connected may have a shared volume mounted.
  const isUnobserved = ({ id, status }: MachineRecord) =>
    status !== "lost" && !leader.controllers.get(id)?.units;

  const ownerless =
    mount.fleet.isGlobal && [...state.machines.values()].some(isUnobserved) ? "unknown" : "detached";

  return {
    name: copies?.volume ?? mount.mount?.what ?? "",
    access,
    ...(access === "shared" ? { sharing: sharingOf(leader.view, mount) } : {}),
    driver: copies?.name ?? null,
    owners: owners.map((id) => machineRefOf({ leader }, id)),
    unit: mount.name,
    state: states[0] === "detached" && problem !== null ? "failed" : (states[0] ?? ownerless),
    problem: access === "shared" ? storageProblemOf(leader.view, mount) : problem,
    copies: copiesOf(leader, mount),
  };
}

/**
 * The last problem with a volume. `volume-busy` is over once the unit that attaches the volume has left its machine: it leaves
 * only when nothing there has the volume mounted.
 */
function problemOf(state: ClusterState, volume: string): VolumeView["problem"] {
  const { problem } = volumeOf(state, volume);
  const isPast = problem?.code === "volume-busy" && !state.placements.has(attachUnitName(volume));
  return isPast ? null : problem;
}

/**
 * Whether machines have the same storage. A network mount names it by server and path; for a bind mount, the cluster has compared
 * the machines.
 */
function sharingOf({ state }: View, unit: Unit): NonNullable<VolumeView["sharing"]> {
  if (unit.mount && !isBind(unit.mount)) return isNetworkMount(unit.mount) ? "proven" : "unproven";

  const record = state.storages.get(boundBy(unit) ?? "");
  if (!isAgreed(record)) return "unproven";
  return Object.values(record.machines).every((finding) => finding === "same") ? "proven" : "partly";
}

function storageProblemOf({ state }: View, unit: Unit): VolumeView["problem"] {
  const what = boundBy(unit);
  const { machines = {} } = state.storages.get(what ?? "") ?? {};
  const problems = Object.keys(machines).flatMap((id) => storageProblem(state, what ?? "", id) ?? []);
  if (problems.length === 0) return null;

  const isMissing = Object.values(machines).every((finding) => finding === "same" || finding === "missing");
  return {
    code: isMissing ? "storage-missing" : "storage-differs",
    message: problems.join("; "),
    owner: null,
  };
}

function copiesOf(leader: VolumeSources, { name }: Unit): VolumeView["copies"] {
  const { state } = leader.view;
  const agreed = state.copies.get(name);
  if (!agreed) return null;

  const remaining = new Map(leader.copies.of(name)?.map((copy) => [copy.name, copy.left]));
  const each = agreed.copies.map((copy) => {
    const machine = machineNamed(state, copy.name);
    return {
      name: copy.name,
      machine: machine === undefined ? null : machineRefOf({ leader }, machine),
      state: copy.state,
      since: new Date(copy.since).toISOString(),
      left: copy.state === "whole" ? null : (remaining.get(copy.name) ?? null),
    };
  });

  return { each, problem: agreed.problem };
}

function ownersOf({ view, controllers }: VolumeSources, { name, fleet }: Unit): string[] {
  if (fleet.isGlobal) {
    return [...view.state.machines.keys()]
      .filter((id) => controllers.get(id)?.units?.of(name).active === "active")
      .sort();
  }

  const home = view.state.placements.get(name)?.machine;
  return home === undefined ? [] : [home];
}

/** Combines the states of the attach unit and the mount. The attach unit takes precedence while it is starting. */
function stateOn(
  { controllers }: VolumeSources,
  { name, volume }: Unit,
  machine: string,
): VolumeView["state"] {
  const observedUnits = controllers.get(machine)?.units;
  if (!observedUnits) return "unknown";

  const mount = observedUnits.of(name).active ?? "inactive";
  const attach = volume?.driver
    ? (observedUnits.of(attachUnitName(volume.driver.volume)).active ?? "inactive")
    : mount;

  if (mount === "active" || mount === "reloading") return "mounted";
  if (mount === "activating") return attach === "activating" ? "attaching" : "mounting";
  if (mount === "deactivating") return "unmounting";
  if (attach === "activating") return "attaching";
  if (attach === "deactivating") return "detaching";
  if (attach === "failed" || mount === "failed") return "failed";

  return attach === "active" ? "attached" : "detached";
}

const volumesAnswer = z.strictObject({ revision, volumes: z.array(volumeView) });

export const releaseVolumeRequest = z.strictObject({
  /** The owner that the operator saw. If the owner has changed since, the volume is not released. */
  owner: z.string().min(1).max(256),
  /** Who confirms that the owner is dead, for the event log. */
  operator: z.string().min(1).max(256),
});

const routes = [
  route("GET /v1/volumes", "read", {
    summary: "List volumes with their access mode, owner and state",
    answer: volumesAnswer,
    handle: async ({ leading }) => ({ ...revisionOf(leading), volumes: viewVolumes(leading.leader) }),
  }),
  route("POST /v1/volumes/:name/release", "admin", {
    summary: "Manually confirm that the owner of a volume is dead",
    body: releaseVolumeRequest,
    answer: revisionAnswer,
    handle: async ({ leading, path, body: { owner, operator }, key }) => {
      await refuseIfReachedPublicly(leading.leader, machineNamed(leading.leader.view.state, owner) ?? owner);
      return revisionAfter(leading, releaseVolume(leading.requests, path.name, owner, operator, key));
    },
  }),
];

export const hooks: RouteHooks = { routes };

declare module "../../../api/hooks.ts" {
  interface RouteLists {
    readonly volumes: typeof routes;
  }
}
