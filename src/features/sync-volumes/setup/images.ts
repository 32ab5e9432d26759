import { runShell } from "../../../bootstrap/operations.ts";
import { forEachMachine, type Run, waitFor } from "../../../bootstrap/run.ts";
import type { TargetMachine } from "../../../bootstrap/survey.ts";
import { quote } from "../../../core/machine/ssh/shell.ts";
import { FlotillaError } from "../../../util/error.ts";
import type { StoredCopy } from "../decisions/observations.ts";
import { copiesDirectory, parseSurvey } from "../scripts.ts";
import { runVolumeScript, surveyVolumes } from "./step.ts";

// What uninstall does with synchronous volumes. It reads the machines' records, because no member may be left to ask.

/** No order of a leader is later. */
const LAST_EPOCH = 2 ** 52;

export interface Image extends Pick<StoredCopy, "machine" | "name" | "id"> {
  readonly isPrimary: boolean;
  /** It has every acknowledged write. At most one image of a volume is chosen. */
  readonly isCurrent: boolean;
}

export function judgeCopies(copies: readonly StoredCopy[]): Image[] {
  return copies.map((copy) => {
    const { machine, name, id } = copy;
    const all = copies.filter((other) => other.name === name);
    const [record] = all.flatMap((one) => one.record ?? []).sort((one, other) => other.epoch - one.epoch);

    const [primary, secondary] = [
      record?.primary,
      record?.phase === "mirrored" ? record.secondary : undefined,
    ].map((wanted) => all.find((one) => one.machine === wanted?.machine && one.id === wanted.id));

    const withDisk = (disk: StoredCopy["disk"]): StoredCopy | undefined =>
      [primary, secondary].find((one) => one?.disk === disk);

    // An absent partner may have a later record.
    const isLatest = primary && (secondary || record?.phase !== "mirrored");
    const current =
      isLatest && record?.contents === "inside" ? (withDisk("current") ?? withDisk("unverified")) : undefined;
    return { machine, name, id, isPrimary: copy === primary, isCurrent: copy === current };
  });
}

export async function findImages(run: Run, targets: readonly TargetMachine[]): Promise<Image[]> {
  const copies = await forEachMachine(run, targets, async (target) => {
    const isUsed = (await runShell(target.connection, '[ ! -d "$1" ] || ls "$1"', [copiesDirectory])) !== "";
    return isUsed ? parseSurvey(target.facts.machineId, await surveyVolumes(run, target)).copies : [];
  });
  return judgeCopies(copies.flat());
}

export const imagesOn = ({ facts }: TargetMachine, images: readonly Image[]): Image[] =>
  images.filter(({ machine }) => machine === facts.machineId);

export function reportImages(
  { report, state }: Run,
  targets: readonly TargetMachine[],
  images: readonly Image[],
): void {
  for (const target of targets) {
    for (const { name, id, isCurrent } of imagesOn(target, images)) {
      const path = quote(
        `${copiesDirectory}/uninstalled-${state.cluster.slice(0, 8)}/${name}.${id}/data.img`,
      );

      const what = isCurrent
        ? `keep the current data of ${name}; \`mount ${path} /mnt\` shows them below /mnt/data`
        : `keep a copy of ${name} that may be out of date: ${path}`;
      report.changed(target.machine.name, what);
    }
  }
}

/** A primary can unmount cleanly only while its secondary is up. */
export async function stopPrimaries(
  run: Run,
  targets: readonly TargetMachine[],
  images: readonly Image[],
): Promise<void> {
  await forEachMachine(run, targets, async (target) => {
    for (const { name } of imagesOn(target, images).filter(({ isPrimary }) => isPrimary)) {
      const limit = {
        ms: 600_000,
        message: `cannot take the volume ${name} down`,
        hint: "see the kernel's log on the machine",
      };

      run.progress(`${target.machine.name}: unmounting the volume ${name}`);
      await waitFor(run, limit, async () => {
        const problem = /^problem (.*)/m.exec(
          await runVolumeScript(target, "down", name, `${LAST_EPOCH}`),
        )?.[1];
        if (problem) throw new FlotillaError("step-failed", problem);
        return true;
      });
    }
  });
}
