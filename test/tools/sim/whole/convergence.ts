import { enabledFeatures } from "../../../../src/core/feature.ts";
import type { Leader } from "../../../../src/core/leader/leader.ts";
import { closureOf } from "../../../../src/core/schedule/catalog.ts";
import { isExclusive } from "../../../../src/core/schedule/exclusive.ts";
import type { View } from "../../../../src/core/schedule/view.ts";
import { isWanted } from "../../../../src/core/schedule/wanted.ts";
import { healthFailureOf } from "../../../../src/features/health/state.ts";
import { volumeOfUnit } from "../../../../src/features/volumes/options.ts";
import { keeping } from "./copies.ts";
import { withSortedKeys } from "./history.ts";
import { isRedundant, MIRRORED } from "./mirrors.ts";
import type { Stage } from "./stage.ts";
import { broken, workMax } from "./units.ts";

/** What is not as it should be now that nothing goes wrong any more; empty when all is well. */
export function convergence({ members, machines, membership, world }: Stage): string[] {
  const found: string[] = [];
  const leading = members.flatMap(({ running }) => running?.leadership?.leading() ?? [])[0];
  if (!leading) return ["nobody leads"];

  const { view } = leading.leader;
  if (membership.isChanging()) found.push("the members are still being changed");

  const taking = leading.consensus.members().map(({ id }) => members.find((member) => member.id === id));
  const states = new Set(
    taking.map((member) => withSortedKeys(member?.running?.replica.snapshot() ?? "null")),
  );
  if (states.size !== 1) found.push("the members' states differ");

  const copies = world.judge.copies();
  const lost = new Set(machines.flatMap(({ id, isKeptOff }) => (isKeptOff ? [id] : [])));
  for (const machine of view.state.machines.values()) {
    if (machine.status !== "up" && !lost.has(machine.id)) {
      found.push(`machine ${machine.id} is ${machine.status}: ${machine.statusReason}`);
    }
  }

  for (const { name, text, desired, trial } of view.state.units.values()) {
    if (trial && !waits(view, name, copies)) found.push(`${name} is still on trial`);
    if (view.catalog.globals.has(name)) continue;

    // What failed of itself is systemd's matter, and stays so until somebody starts it again. A volume is tried again.
    const isTriedAgain = volumeOfUnit(name) !== undefined;
    const hasFailed =
      !isTriedAgain && machines.some(({ boot }) => boot?.systemd.state(name).active === "failed");

    const here = copies.filter(({ unit }) => unit === name);
    const isUp =
      isWanted(view, name) &&
      desired === "launched" &&
      !isOneshot(text) &&
      isWhole(view, name) &&
      !waits(view, name, copies);

    if (isUp && here.length !== 1 && !hasFailed) {
      // What is placed already may wait for the rest of its group.
      const refusals = view.catalog.group(name).flatMap((unit) => leading.leader.placer.refusals(unit));

      // Another unit has the device: one of the two has to wait.
      if (refusals.some(({ constraint }) => constraint === "What=")) continue;

      const why = refusals.map(({ message }) => message);
      const home = view.state.placements.get(name)?.machine;
      const problem =
        home === undefined ? undefined : leading.leader.controllers.get(home)?.unitProblem(name);
      found.push(`${name} runs ${here.length} times, placed on ${home}: ${why.join("; ")} ${problem ?? ""}`);
    }

    if (!isWanted(view, name) && here.length > 0 && isExclusive(view.catalog, name)) {
      found.push(`${name} is not wanted and runs`);
    }
  }

  if (enabledFeatures().length > 0) found.push(...convergenceOfFeatures(leading.leader, world));
  for (const name of view.state.placements.keys()) {
    const homes = view.catalog.group(name).flatMap((one) => view.state.placements.get(one)?.machine ?? []);
    if (new Set(homes).size > 1) found.push(`the group of ${name} is on ${homes.join(" and ")}`);
  }

  for (const id of view.state.machines.keys()) {
    const instances = [...view.placedOn(id)].filter((unit) => unit.startsWith("work@"));
    if (instances.length > workMax) found.push(`${instances.join(" ")} are all on ${id}`);
  }

  for (const { unit, machine } of copies) {
    if (!view.state.units.has(unit) && view.state.machines.has(machine)) {
      found.push(`${unit} is left over on ${machine}`);
    }
  }

  for (const { unit, machine } of view.state.placements.values()) {
    if (!view.state.units.has(unit)) found.push(`${unit} was destroyed and is still placed on ${machine}`);
  }

  return found;
}

function convergenceOfFeatures(leader: Leader, world: Stage["world"]): string[] {
  const { view } = leader;
  const copies = world.judge.copies();
  const found: string[] = [];

  // When it is verified again depends on the leader's wall clock: set back, that takes up to an hour.
  const { problem: refuted = null, at: refutedAt = 0 } =
    view.state.backups.get(keeping.unit)?.verification ?? {};

  if (refuted !== null && refutedAt <= leader.situation().wallMs) {
    found.push(`the backup is good, and counts as refuted: ${refuted}`);
  }

  // Otherwise the service could not fail over, or would do so whatever it loses.
  const ageMs = leader.situation().wallMs - (view.state.backups.get(keeping.unit)?.at ?? -Infinity);
  const succeedingMs = world.copies.succeedingMs();
  if (succeedingMs > 10_000 && !(ageMs >= 0 && ageMs < succeedingMs)) {
    found.push(`no backup counts, although they succeed: the last one seems ${ageMs.toFixed()} ms old`);
  }

  if (world.replication.isUsed() && !world.replication.isWhole()) {
    found.push(
      `the replica set is not whole: ${JSON.stringify(leader.replicaSets.statusOf("db@1.service"))}`,
    );
  }

  const volume = leader.syncVolumes.statusOf(MIRRORED);
  if (volume && (volume.copies < 2 || !isRedundant(world.mirrors))) {
    found.push(`the volume lacks a good copy: ${JSON.stringify(volume)}`);
  }

  // Nothing is sick any more.
  for (const unit of view.state.units.keys()) {
    if (healthFailureOf(view.state, unit) && copies.some((copy) => copy.unit === unit)) {
      found.push(`${unit} is well, and counts as unhealthy`);
    }
  }

  return found;
}

/**
 * It can start. Or somebody has destroyed what it requires, and systemd has stopped it with that: without its disk it must not start
 * again by itself.
 */
const isWhole = ({ catalog }: View, name: string): boolean =>
  closureOf(name, catalog.requirements).every((one) => {
    const { mount, mountsFor = [], requires = [], text = "" } = catalog.get(one) ?? {};
    if (text.includes(broken)) return false;

    // Below the devices of mounts there is no other.
    if (mount) return true;
    const mounts = [...catalog.requirements(one)].flatMap((unit) => catalog.get(unit)?.mount?.where ?? []);
    return mountsFor.every((path) => mounts.includes(path)) && requires.every((unit) => catalog.get(unit));
  });

/** It has been given up, or comes after what does not run. */
const waits = (
  { catalog, state }: View,
  name: string,
  copies: readonly { readonly unit: string }[],
): boolean =>
  state.rests.has(name) ||
  (catalog.get(name)?.flotilla.after ?? []).some((one) => !copies.some(({ unit }) => unit === one));

/** It runs now and then, whatever is desired. */
const isOneshot = (text: string) => text.includes("Type=oneshot");
