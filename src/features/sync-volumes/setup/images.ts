import { forEachMachine, type Run, waitFor } from "../../../bootstrap/run.ts";
import { runStep } from "../../../bootstrap/run-steps.ts";
import type { Site } from "../../../bootstrap/survey.ts";
import { quote } from "../../../core/machine/ssh/shell.ts";
import { FlotillaError } from "../../../util/error.ts";
import type { StoredCopy } from "../decisions/observations.ts";
import { copiesDirectory, parseSurvey } from "../scripts.ts";
import { runVolumeScript } from "./step.ts";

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

export async function findImages(run: Run, sites: readonly Site[]): Promise<Image[]> {
  const copies = await forEachMachine(run, sites, async (site) => {
    const isUsed = (await runStep(site.connection, '[ ! -d "$1" ] || ls "$1"', [copiesDirectory])) !== "";
    return isUsed ? parseSurvey(site.facts.machineId, await runVolumeScript(site, "survey")).copies : [];
  });
  return judgeCopies(copies.flat());
}

export const imagesOn = ({ facts }: Site, images: readonly Image[]): Image[] =>
  images.filter(({ machine }) => machine === facts.machineId);

export function reportImages({ report, state }: Run, sites: readonly Site[], images: readonly Image[]): void {
  for (const site of sites) {
    for (const { name, id, isCurrent } of imagesOn(site, images)) {
      const path = quote(
        `${copiesDirectory}/uninstalled-${state.cluster.slice(0, 8)}/${name}.${id}/data.img`,
      );

      const what = isCurrent
        ? `keep the current data of ${name}; \`mount ${path} /mnt\` shows them below /mnt/data`
        : `keep a copy of ${name} that may be out of date: ${path}`;
      report.changed(site.machine.name, what);
    }
  }
}

/** A primary can unmount cleanly only while its secondary is up. */
export async function stopPrimaries(
  run: Run,
  sites: readonly Site[],
  images: readonly Image[],
): Promise<void> {
  await forEachMachine(run, sites, async (site) => {
    for (const { name } of imagesOn(site, images).filter(({ isPrimary }) => isPrimary)) {
      const limit = {
        ms: 600_000,
        message: `cannot take the volume ${name} down`,
        hint: "see the kernel's log on the machine",
      };

      run.progress(`${site.machine.name}: unmounting the volume ${name}`);
      await waitFor(run, limit, async () => {
        const problem = /^problem (.*)/m.exec(
          await runVolumeScript(site, "down", name, `${LAST_EPOCH}`),
        )?.[1];
        if (problem) throw new FlotillaError("step-failed", problem);
        return true;
      });
    }
  });
}
