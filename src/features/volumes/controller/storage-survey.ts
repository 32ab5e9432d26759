import type { LeaderContext } from "../../../core/leader/context.ts";
import { closureOf } from "../../../core/schedule/catalog.ts";
import { unmatchedMetadata } from "../../../core/schedule/constraint.ts";
import type { View } from "../../../core/schedule/view.ts";
import { sleep } from "../../../util/clock.ts";
import { hasToBeShared } from "../decisions/storage.ts";
import type { Look, StorageQuestion } from "../scripts/storage.ts";
import { markPrefix } from "../scripts/storage.ts";
import { type Finding, isAgreed, type StorageRecord } from "../state/storages.ts";

/** How often, and how far apart in milliseconds, a new mark is looked for: an NFS client may remember that it was missing. */
const MARK_TRIES = 5;
const MARK_MS = 200;

/** How often, and how far apart in milliseconds, the first contact with machines is checked. */
const CONTACT_TRIES = 20;
const CONTACT_MS = 100;

/** Asks machines what they have at a path that these mounts bind. A storage that is used for the first time gets a mark. */
type StorageSurvey = (
  what: string,
  mounts: readonly string[],
  machines: readonly string[],
) => Promise<StorageRecord | undefined>;

export function createStorageSurvey({ view, clock, random, controllers }: LeaderContext): StorageSurvey {
  /** The answers by machine, without machines that do not answer. */
  const ask = async (machines: readonly string[], question: StorageQuestion): Promise<Map<string, Look>> => {
    const answers = await Promise.all(
      machines.map((id) => controllers.get(id)?.link?.lookAtStorage(question)),
    );
    return new Map(machines.flatMap((id, i) => (answers[i] ? [[id, answers[i]] as const] : [])));
  };
  const reached = (mounts: readonly string[]) =>
    machinesFor(view, mounts).filter((id) => controllers.get(id)?.units !== undefined);

  /** Asks again until every machine that sees the same directory sees its mark, too. */
  const lookForMark = async (
    mounts: readonly string[],
    question: StorageQuestion,
    inode: string,
  ): Promise<Looks> => {
    for (let tries = 1; ; tries++) {
      const looks = await ask(reached(mounts), question);
      const isSeen = [...looks.values()].every(
        (look) => look.kind === "missing" || look.isMarked || look.inode !== inode,
      );
      if (isSeen || tries === MARK_TRIES) return looks;
      await sleep(clock, MARK_MS);
    }
  };
  /** Waits for machines that this leader has not reached yet: one of them may have the storage. Dead ones are not waited for. */
  const firstContacts = async (mounts: readonly string[]): Promise<void> => {
    const isExpected = (id: string) => controllers.get(id)?.phase === "connecting";
    for (let tries = 0; tries < CONTACT_TRIES && machinesFor(view, mounts).some(isExpected); tries++)
      await sleep(clock, CONTACT_MS);
  };
  const begin = async (
    mounts: readonly string[],
    question: StorageQuestion,
  ): Promise<StorageRecord | undefined> => {
    await firstContacts(mounts);
    const looks = await ask(reached(mounts), question);
    const reference = referenceOf(looks, (id) => isNeededOn(view, mounts, id));
    const nothing = { mark: null, inode: null, machines: {} };
    if (reference === undefined) return looks.size === 0 ? undefined : judgeStorage(nothing, looks);
    const there = looks.get(reference);
    // A machine that has not answered may be the only one with the NAS.
    const isIncomplete = looks.size < machinesFor(view, mounts).length;
    if (isIncomplete && isMerelyLocal(there, looks) && !isNeededOn(view, mounts, reference)) return undefined;
    // The mark of another cluster or of an earlier mount is good enough.
    const mark = (there?.kind === "there" && there.found) || newMark(random);
    const look = (await ask([reference], { ...question, verb: "mark", mark })).get(reference);
    if (look?.kind !== "there") return undefined;
    if (look.isMarked)
      return judgeStorage({ ...nothing, mark }, await lookForMark(mounts, { ...question, mark }, look.inode));
    const record = { mark: null, inode: look.inode, machines: { [reference]: "same" } as const };
    return judgeStorage(record, await ask(reached(mounts), question));
  };
  /** Writes a removed mark again, on a machine where the storage is mounted: only there it is certainly the same one. */
  const restoreMark = async (record: StorageRecord, looks: Map<string, Look>, question: StorageQuestion) => {
    for (const [id, look] of looks) {
      const isLost = look.kind === "there" && look.isMounted && !look.isMarked;
      if (record.mark === null || !isLost || record.machines[id] !== "same") continue;
      for (const [, again] of await ask([id], { ...question, verb: "mark" })) looks.set(id, again);
    }
  };

  return async (what, mounts, machines) => {
    const known = view.state.storages.get(what);
    const wheres = mounts.flatMap((mount) => view.catalog.get(mount)?.mount?.where ?? []);
    const question = { verb: "look", what, mark: known?.mark ?? null, wheres } as const;
    if (!isAgreed(known) && mounts.some((mount) => hasToBeShared(view, mount)))
      return begin(mounts, question);
    const isCompared = isAgreed(known) && known.mark === null;
    const looks = await ask(isCompared ? reached(mounts) : machines, question);
    if (!isAgreed(known)) return onlyMissing(known, looks);
    await restoreMark(known, looks, question);
    return judgeStorage(among(known, machinesFor(view, mounts)), looks);
  };
}

/** A global mount is mounted on every machine, so only a placed unit shows which storage is in use. */
const isNeededOn = (view: View, mounts: readonly string[], machine: string): boolean =>
  mounts.some((mount) =>
    closureOf(mount, view.catalog.requirers).some((unit) => view.homeOf(unit) === machine),
  );

/** For a storage that need not be shared, it only matters which machines lack it. */
function onlyMissing(known: StorageRecord | undefined, looks: Looks): StorageRecord | undefined {
  const missing = [...looks].filter(([, { kind }]) => kind === "missing").map(([id]) => id);
  const before = Object.keys(known?.machines ?? {}).filter((id) => !looks.has(id));
  if (known === undefined && missing.length === 0) return undefined;
  const machines = Object.fromEntries([...before, ...missing].sort().map((id) => [id, "missing" as const]));
  return { mark: null, inode: null, machines };
}

const among = (record: StorageRecord, machines: readonly string[]): StorageRecord => ({
  ...record,
  machines: Object.fromEntries(Object.entries(record.machines).filter(([id]) => machines.includes(id))),
});

/** The machines on which one of these mounts may run. Only their storage matters. */
export const machinesFor = ({ state, catalog }: View, mounts: readonly string[]): string[] =>
  [...state.machines.values()].flatMap(({ id, metadata }) => {
    const isMeant = (mount: string) => {
      const { fleet } = catalog.get(mount) ?? {};
      return fleet && !unmatchedMetadata(fleet.metadata, metadata) && (fleet.machineId ?? id) === id;
    };
    return mounts.some(isMeant) ? [id] : [];
  });

const newMark = (random: () => number): string =>
  `${markPrefix}${Math.floor(random() * 2 ** 48)
    .toString(16)
    .padStart(12, "0")}`;

/** What machines have at one path, by machine, all looked at within the same second. */
export type Looks = ReadonlyMap<string, Look>;
type Present = Extract<Look, { kind: "there" }>;

/**
 * The machine whose storage is the right one if nobody has decided yet. Storage in use counts most, then what most machines
 * have alike, then what is not on a machine's own disk. Undefined: no machine has any.
 */
export function referenceOf(looks: Looks, isNeeded: (machine: string) => boolean): string | undefined {
  const [first] = presentIn(looks).sort(
    ([a, one], [b, other]) =>
      Number(other.isMounted && isNeeded(b)) - Number(one.isMounted && isNeeded(a)) ||
      countAlike(other, looks) - countAlike(one, looks) ||
      Number(one.isOwn) - Number(other.isOwn) ||
      Number(other.isMounted) - Number(one.isMounted) ||
      (a < b ? -1 : 1),
  );
  return first?.[0];
}

/** The record after machines were looked at: without a mark, all of them. The other machines keep their last result. */
export function judgeStorage(record: StorageRecord, looks: Looks): StorageRecord {
  const known = record.machines;
  const witnesses = presentIn(looks).filter(
    ([id, look]) => known[id] === "same" && look.inode === record.inode,
  );
  const isSame = (look: Look): look is Present => {
    if (look.kind === "missing") return false;
    return record.mark === null ? witnesses.some(([, other]) => isAlike(look, other)) : look.isMarked;
  };
  // A disk of one machine cannot be on two: the others have a copy.
  const owners = [...looks].flatMap(([id, look]) => (isSame(look) && look.isOwn ? [id] : [])).sort();
  const owner = owners.find((id) => known[id] === "same") ?? owners[0];
  const judge = (id: string, look: Look): Finding => {
    if (look.kind === "missing") return "missing";
    if (isSame(look) && (!look.isOwn || id === owner)) return "same";
    return look.isMounted ? "apart" : "other";
  };
  const found = Object.fromEntries([...looks].map(([id, look]) => [id, judge(id, look)]));
  return { ...record, machines: { ...known, ...found } };
}

const isAlike = (one: Present, other: Present): boolean =>
  one.inode === other.inode && one.changedAt === other.changedAt;

const countAlike = (look: Present, looks: Looks): number =>
  presentIn(looks).filter(([, other]) => isAlike(look, other)).length;

/** Whether a directory is on a machine's own disk, has no mark, and is seen by no other machine. */
const isMerelyLocal = (look: Look | undefined, looks: Looks): boolean =>
  look?.kind === "there" && look.isOwn && !look.found && countAlike(look, looks) === 1;

const presentIn = (looks: Looks): [string, Present][] =>
  [...looks].flatMap(([id, look]) => (look.kind === "there" ? [[id, look] as [string, Present]] : []));
