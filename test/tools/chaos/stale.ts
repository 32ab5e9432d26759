/** The newest write that redis had at one moment. */
export interface Reading {
  readonly id: number;
  readonly host: string;
  readonly atMs: number;
  /** The first of a connection: redis may have started anew since the reading before. The others are acknowledged writes. */
  readonly isFirst: boolean;
}

/** A good backup. */
export interface Backup {
  readonly host: string;
  readonly beganMs: number;
  readonly endedMs: number;
}

/** What happened to redis and its machines, on the clock that all machines of a rig share. */
export interface Past {
  readonly backups: readonly Backup[];
  /** When redis was placed on a machine. */
  readonly placedMs: readonly number[];
  /** Machines that went without letting redis stop in order, and when. */
  readonly cuts: readonly { readonly host: string; readonly atMs: number }[];
}

/**
 * The stale starts among the readings from the `from`th on: redis had older data than before. Only where its machine was cut off and
 * redis was placed anew it may lack something: what was acknowledged since the last good backup began.
 */
export function staleStarts(readings: readonly Reading[], from: number, past: Past): string[] {
  return readings.flatMap((now, index) => {
    const before = readings[index - 1];
    if (index < from || !now.isFirst || !before) return [];

    const isBetween = (atMs: number) => before.atMs < atMs && atMs < now.atMs;
    const isCut = past.cuts.some(({ host, atMs }) => host === before.host && isBetween(atMs));
    const isRestored = isCut && past.placedMs.some(isBetween);
    const least = isRestored ? savedBefore(readings, now, past) : before.id;
    if (now.id >= least) return [];

    const why = isRestored ? "was in the last good backup" : "was acknowledged, and its machine was not lost";
    return [`${before.host} -> ${now.host}: it has write ${now.id}, and ${least} ${why}`];
  });
}

/** What the last good backup has at least: what redis had on that machine before it began. */
function savedBefore(readings: readonly Reading[], { atMs }: Reading, { backups }: Past): number {
  const backup = backups.findLast(({ endedMs }) => endedMs < atMs);
  const isSaved = (one: Reading) => one.host === backup?.host && one.atMs < backup.beganMs;
  return readings.findLast(isSaved)?.id ?? 0;
}
