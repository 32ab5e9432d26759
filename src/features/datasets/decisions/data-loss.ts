import type { View } from "../../../core/schedule/view.ts";
import { isRestored } from "./last-backup.ts";
import { descriptionOf, isDisposable, lostStateOf } from "./own-state.ts";

/** What a unit would lack if its machine were lost now and it started elsewhere. */
export type DataLoss =
  | {
      /** It starts with its latest backup; `missingMs` null: there is none. */
      readonly kind: "writes";
      readonly unit: string;
      readonly missingMs: number | null;
      /** The backup is older than BackupMaxAge= allows. */
      readonly isLate: boolean;
    }
  /** It keeps state on the disk of its machine, and nothing brings that along. */
  | {
      readonly kind: "state";
      readonly unit: string;
      readonly directory: string;
      readonly description?: string;
      readonly isDisposable?: true;
      readonly remedy?: string;
    };

/** For a directory of Data= that the stored derived units do not save. */
export const upgradeRemedy =
  "the backup units are from a release that saved only the last Data= line: run flotillactl backup upgrade";

/** Empty: its data come along, or it has none. `wallMs` is the present time, in milliseconds since the epoch. */
export function dataLossesOf(view: View, unit: string, wallMs: number): DataLoss[] {
  const { catalog, state } = view;
  const directories = lostStateOf(catalog, unit).map(
    (directory): DataLoss => ({
      kind: "state",
      unit,
      directory: directory.text,
      ...descriptionOf(directory),
      ...(isDisposable(catalog, unit) && { isDisposable: true }),
      ...(directory.kind === "data" && { remedy: upgradeRemedy }),
    }),
  );
  if (!isRestored(view, unit)) return directories;
  const { at = null, isLate = false } = state.backups.get(unit) ?? {};
  const missingMs = at === null ? null : Math.max(0, wallMs - at);
  return [...directories, { kind: "writes", unit, missingMs, isLate }];
}

/** The loss to name where there is room for one. Users do not expect to lose a directory of Data=, so that comes first. */
export function dataLossOf(view: View, unit: string, wallMs: number): DataLoss | undefined {
  const losses = dataLossesOf(view, unit, wallMs);
  return losses.find((loss) => loss.kind === "state" && loss.remedy !== undefined) ?? losses[0];
}

/** Whether people can live with it: they say by BackupMaxAge= how old a backup may be. */
export const isAcceptableLoss = (loss: DataLoss): boolean =>
  loss.kind === "state" ? loss.isDisposable === true : loss.missingMs !== null && !loss.isLate;
