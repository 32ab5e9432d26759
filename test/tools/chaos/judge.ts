import { existsSync, readFileSync, statSync } from "node:fs";
import { judgeStarts } from "./local.ts";
import { overlapsIn } from "./overlap.ts";
import { HOLD, HOLD_MOUNT, REDIS, type Site } from "./site.ts";

/** What a round has broken; nothing of it may ever be. */
export interface Verdict {
  readonly twoWriters: readonly string[];
  readonly lostAcks: readonly string[];
  /** Starts with older data than there were, or with none. */
  readonly staleStarts: readonly string[];
  readonly diskFault: string | undefined;
}

const detectors = ["redis", "hold"] as const;

/** Where the logs on the shared directory end now: a round is judged by what comes after. */
export interface Mark {
  readonly sizes: Readonly<Record<string, number>>;
  readonly overlaps: number;
  readonly readings: number;
}

const logOf = (site: Site, name: string) => `${site.shared}/${name}.log`;

export function markNow(site: Site): Mark {
  const sizes = detectors.map((name) => {
    const log = logOf(site, name);
    return [name, existsSync(log) ? statSync(log).size : 0] as const;
  });

  const { overlaps, readings } = site.recording;
  return { sizes: Object.fromEntries(sizes), overlaps: overlaps(), readings: readings.length };
}

/** Which writers were there at once since `mark`. */
export function twoWriters(site: Site, mark: Mark): string[] {
  const found = detectors.flatMap((name) => {
    const log = readFileSync(logOf(site, name)).subarray(mark.sizes[name]).toString();
    return overlapsIn(log).map((overlap) => `${name}: ${overlap}`);
  });

  const seen = site.recording.overlaps() - mark.overlaps;
  if (seen > 0) found.push(`redis: ${seen} pairs of processes seen by the host`);
  return found;
}

/** The detectors that missed a writer, and whose count of overlaps therefore proves nothing. */
export function blindDetectors(site: Site, mark: Mark): string[] {
  const { sizes } = markNow(site);
  const [shared = 0, local = 0] = site.recording.seen();
  const answered = new Set(site.recording.acks.map(({ host }) => host)).size;

  return [
    ...detectors.filter((name) => sizes[name] === mark.sizes[name]).map((name) => `${name}.log`),
    ...(shared < Math.max(answered, 1) ? ["the watch on the shared directory"] : []),
    ...(local === 0 ? ["the watch on local disks"] : []),
  ];
}

/** What is lost, and the disk's state. The disk is let go for that: what runs on it is stopped and started again. */
export async function judgeData(site: Site, mark: Mark): Promise<Omit<Verdict, "twoWriters">> {
  const staleStarts = await judgeStarts(site, site.recording.readings, mark.readings);
  const lostByRedis = await lostInRedis(site);
  await site.expect("stop", HOLD, HOLD_MOUNT);

  const diskFault = site.disk.fault();
  const lostByDisk = lostOnDisk(site);
  await site.expect("start", HOLD_MOUNT, HOLD);
  return { lostAcks: [...lostByRedis, ...lostByDisk], staleStarts, diskFault };
}

/** Every write that was ever acknowledged, not only this round's: an old one may be lost by a new fault. */
async function lostInRedis(site: Site): Promise<string[]> {
  const acknowledged = site.recording.acks.map(({ id }) => String(id));
  const home = await site.home(REDIS);
  const kept = new Set((await home.exec("redis-cli", "LRANGE", "acks", "0", "-1")).split("\n"));
  return acknowledged.filter((id) => !kept.has(id)).map((id) => `redis: ${id}`);
}

function lostOnDisk(site: Site): string[] {
  const acknowledged = readFileSync(`${site.shared}/hold.acks`, "utf8").split("\n").filter(Boolean);
  const kept = new Set(site.disk.lines());
  return acknowledged.filter((id) => !kept.has(id)).map((id) => `disk: ${id}`);
}
