// The checks of users' requests that concern synchronous volumes. A service is down while its data move into or out of
// a volume, so a submission that could not succeed is refused before anything stops. The hooks also let `flotillactl
// data` accept a loss and list the volume's copies.

import type { Command } from "../../core/cluster/command.ts";
import type { Leader } from "../../core/leader/leader.ts";
import type { Preparation, RequestHooks, Submission } from "../../core/leader/requests/hooks.ts";
import type { View } from "../../core/schedule/view.ts";
import type { Unit } from "../../core/unit/unit.ts";
import { formatSize } from "../../core/unit/values.ts";
import { sleep } from "../../util/clock.ts";
import { FlotillaError } from "../../util/error.ts";
import { eligibleFor, untilConnected } from "../datasets/controller/storage-questions.ts";
import { formerLayout } from "../datasets/decisions/layout.ts";
import { volumeNameIn } from "../datasets/options/data.ts";
import type { VolumeCopy } from "../datasets/requests.ts";
import { whyUnable } from "./decisions/establish.ts";
import { declaredBytes, declaredVolume, useOf, volumeNameOf } from "./decisions/hooks.ts";
import { findCopy, type StoredCopy } from "./decisions/observations.ts";
import { largestSize, roundSize } from "./decisions/size.ts";
import { lastResort, whyWaiting } from "./decisions/status.ts";
import { forcePromotion, orderFor } from "./decisions/transitions.ts";
import { largerSecondary } from "./decisions/volume.ts";
import { imagePath } from "./scripts.ts";

const CONNECT_MS_MAX = 10_000;

/** The service is down while its data move into a volume or out of it, so a move that cannot succeed must not begin. */
async function prepare({ leader, units }: Submission, kept: ReadonlySet<Unit>): Promise<Preparation> {
  const { view, syncVolumes } = leader;
  const isInVolume = (unit: Unit): boolean => formerVolume(view, unit) !== undefined;
  const changed = units.filter(
    (unit) =>
      !kept.has(unit) &&
      (unit.flotilla.data?.volumeBytes ? !isInVolume(unit) : declaredVolume(view, unit.name)),
  );

  const resized = units.filter(
    (unit) =>
      unit.flotilla.data?.volumeBytes &&
      unit.flotilla.data.volumeBytes !== declaredBytes(view, unit.name) &&
      isInVolume(unit),
  );

  if (changed.length + resized.length > 0) {
    await untilConnected(
      leader,
      () => [...view.state.machines.values()],
      leader.clock.now() + CONNECT_MS_MAX,
    );

    await syncVolumes.surveyAll();
  }

  const warnings = new Map<string, string>();
  for (const unit of changed) {
    const bytes = unit.flotilla.data?.volumeBytes;
    if (bytes === undefined) checkExport(leader, unit.name);

    const warning = bytes && (await checkImport(leader, unit, bytes));
    if (warning) warnings.set(unit.name, warning);
  }

  for (const unit of resized) {
    const warning = await checkResize(leader, unit);
    if (warning) warnings.set(unit.name, warning);
  }

  return { partsFor: () => [], warnings };
}

const formerVolume = (view: View, { name, flotilla }: Unit): string | undefined =>
  volumeNameIn(formerLayout(view, name, flotilla.data?.directories ?? [])?.directory);

/** Returns a warning if the new size has no effect now, or moves a copy. */
async function checkResize(leader: Leader, unit: Unit): Promise<string | undefined> {
  const { view, syncVolumes } = leader;
  const name = formerVolume(view, unit) ?? "";
  const volume = view.state.syncVolumes.get(name);
  const bytes = roundSize(unit.flotilla.data?.volumeBytes ?? 0);

  if (!volume || volume.contents === "outside") return checkImport(leader, unit, bytes);
  if (bytes === volume.bytes) return undefined;
  if (bytes < volume.bytes) {
    return `the volume keeps its ${formatSize(volume.bytes)}; to recover space, apply DataStandby=yes and then this size, and delete the former copies with flotillactl data delete`;
  }

  const seen = syncVolumes.observe(name);
  let warning: string | undefined;
  for (const copy of [volume.primary, volume.secondary ?? []].flat()) {
    const most = largestSize(name, copy, seen);
    if (most === undefined) {
      warning = `the room on machine ${copy.machine} is unknown, because it does not respond; without that room, it cannot keep its copy`;
    }

    if (most === undefined || most >= bytes) continue;

    const lack = `machine ${copy.machine} has room for ${formatSize(Math.max(most, volume.bytes))} in /var/lib`;
    const other = copy === volume.secondary ? largerSecondary(view, volume, bytes, seen) : undefined;
    if (other !== undefined) return `${lack}, so the second copy is rebuilt on machine ${other}`;

    throw new FlotillaError("volume-unavailable", `the volume cannot grow to ${formatSize(bytes)}: ${lack}`, {
      at: unit.name,
      hint: "nothing was changed; choose a smaller size, or free some space",
    });
  }

  return warning;
}

/** Returns a warning if the volume will have only one copy. */
async function checkImport(leader: Leader, unit: Unit, leastBytes: number): Promise<string | undefined> {
  const { view, syncVolumes, controllers } = leader;
  const { name } = unit;
  const { machine: home, paths } = view.state.newestData.get(name) ?? {};
  const listed = paths && (await controllers.get(home ?? "")?.link?.listData(paths));

  const bytes = Math.max(
    leastBytes,
    1.2 * (listed?.find(({ path }) => path === paths?.directory)?.bytes ?? 0),
  );

  const obstacleOn = (id: string): string[] => {
    const survey = syncVolumes.surveyOf(id);
    const isFound = home === undefined && survey?.copies.some((copy) => copy.name === name);
    return [whyUnable(id, survey, isFound ? Number.NEGATIVE_INFINITY : bytes) ?? []].flat();
  };

  const eligible = eligibleFor(leader, unit);
  const obstacles = eligible.flatMap(({ id }) => obstacleOn(id));
  const able = eligible.length - obstacles.length;
  const reasons = obstacles.slice(0, 3).join("; ") || "too few machines match the service";
  const [atHome] = home === undefined ? [] : obstacleOn(home);
  if (able === 0 || atHome !== undefined) {
    throw new FlotillaError(
      "volume-unavailable",
      `cannot create a synchronous volume: ${atHome ?? reasons}`,
      {
        at: name,
        hint: "nothing was changed; flotillactl bootstrap installs the packages that cluster.toml lists",
      },
    );
  }

  return able === 1 ? `the volume will have only one copy: ${reasons}` : undefined;
}

function checkExport({ view, syncVolumes }: Leader, unit: string): void {
  const volume = useOf(view, unit)?.volume;
  if (volume?.contents !== "inside") return;

  const { machine } = volume.primary;
  const [survey, usedBytes] = [syncVolumes.surveyOf(machine), syncVolumes.statusOf(unit)?.usedBytes ?? 0];

  // This may use the machine's reserve, because it is the way to remove a volume that has taken all other room.
  if (survey && survey.freeBytes >= usedBytes) return;

  const reason = survey ? `lacks the room for ${formatSize(usedBytes)}` : "does not respond";
  throw new FlotillaError(
    "volume-unavailable",
    `the data cannot leave their volume: machine ${machine} ${reason}`,
    {
      at: unit,
      hint: "nothing was changed; repair that machine or move the service, and try again",
    },
  );
}

function acceptVolumeLoss({ view, syncVolumes, clock }: Leader, unit: string): Command | undefined {
  const { name = "", volume } = useOf(view, unit) ?? {};
  if (!volume) return undefined;

  const seen = syncVolumes.observe(name);
  if (whyWaiting(view, name, volume, seen) === undefined) return undefined;

  const copy = lastResort(name, volume, seen);
  if (!copy && view.catalog.get(unit)?.flotilla.data?.secret === undefined) {
    throw new FlotillaError("backup-none", `${unit} has neither an intact copy within reach nor a backup`, {
      hint: `to start without data, destroy the service, delete each reachable copy with flotillactl data delete ${unit} MACHINE PATH, run data forget, and apply it again`,
    });
  }

  // An unreachable machine may have later epochs than an unconfirmed record, and the clock may be behind them all.
  const epoch = Math.max(volume.epoch + 1_000_000, Math.floor(clock.wall()));
  return {
    kind: "accept-volume-loss",
    name,
    epoch: volume.epoch,
    volume: copy ? { ...volume, ...forcePromotion(copy), epoch } : null,
  };
}

const DOWN_MS_MAX = 60_000;

/** A volume goes down some time after its service was destroyed. */
async function deleteWhenDown({ view, syncVolumes, clock }: Leader, copy: StoredCopy): Promise<void> {
  const { name, machine, id } = copy;

  const isInUse = (): boolean => {
    const volume = view.state.syncVolumes.get(name);
    return (
      (volume && orderFor(volume, machine)?.copy.id) === id ||
      findCopy(syncVolumes.observe(name), name, copy)?.isUp === true
    );
  };

  for (const endsMs = clock.now() + DOWN_MS_MAX; isInUse(); await sleep(clock, 250)) {
    if (clock.now() > endsMs) {
      throw new FlotillaError(
        "dataset-in-use",
        `${imagePath(copy)} on machine ${machine} is still in use and was not deleted`,
        {
          hint: "try again when the service has stopped; see flotillactl cluster status",
        },
      );
    }
  }

  await syncVolumes.deleteCopy(copy);
}

async function volumeCopies(leader: Leader, unit: string): Promise<VolumeCopy[]> {
  const { view, syncVolumes } = leader;
  const name = volumeNameOf(view, unit);
  if (name === undefined) return [];

  await syncVolumes.surveyAll();
  const { primary, secondary, retired = [] } = useOf(view, unit)?.volume ?? {};

  const roleOf = (id: string): VolumeCopy["role"] => {
    if (id === primary?.id) return "newest";
    if (id === secondary?.id) return "replica";
    return retired.some((copy) => copy.id === id) ? "superseded" : "set-aside";
  };

  const found = [...view.state.machines.keys()]
    .flatMap((id) => syncVolumes.surveyOf(id)?.copies ?? [])
    .filter((copy) => copy.name === name);

  const absent = [primary ?? [], secondary ?? []]
    .flat()
    .filter(({ id }) => !found.some((copy) => copy.id === id));

  return [...found, ...absent].map(({ machine, id }, index) => {
    const stored = found[index];
    return {
      machine,
      role: roleOf(id),
      path: imagePath({ name, id }),
      bytes: stored?.bytes ?? null,
      remove: stored && (() => deleteWhenDown(leader, stored)),
    };
  });
}

export const hooks: RequestHooks = { prepare, acceptVolumeLoss, volumeCopies };
