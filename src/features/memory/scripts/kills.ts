// Recognizes in a machine's journal that a process of a unit was killed for lack of memory. systemd reports the kills of the
// kernel and of systemd-oomd with their unit. earlyoom logs only a process ID, so its kills are paired with the exits that follow.

import { type JournalEntry, textOf } from "../../../util/journal-entry.ts";

/** Unlike a unit's Result, these messages also cover containers, and services that survive the loss of a process. */
const KILL_MESSAGE_IDS = ["fe6faa94e7774663a0da52717891d8ef", "d989611b15e44c9dbf31e3c81256e4ed"];
const EXIT_MESSAGE_ID = "98e322203f7a4ed290d09fe03c09fe15";

/** A shell or a container engine reports the SIGKILL of its child as the exit status 137. */
const KILLED_STATUSES = ["9", "137"];

export const EARLYOOM_UNIT = "earlyoom.service";

/** A container's engine cleans up before its service exits. */
const CLEANUP_US_MAX = 10_000_000;

/** A large process takes a moment to end, and journald can receive the two lines in either order. */
const JOURNAL_SKEW_US = 3_000_000;

/** The matches of journalctl for the entries that a `KillFinder` needs. "+" means OR between the groups. */
export const killMatches: readonly string[] = [
  ...["_UID=0", ...KILL_MESSAGE_IDS.map((id) => `MESSAGE_ID=${id}`), "+"],
  ...[
    "_UID=0",
    `MESSAGE_ID=${EXIT_MESSAGE_ID}`,
    ...KILLED_STATUSES.map((status) => `EXIT_STATUS=${status}`),
    "+",
  ],
  `_SYSTEMD_UNIT=${EARLYOOM_UNIT}`,
];

/** The fields that a `KillFinder` reads. */
export const killFields: readonly string[] = [
  "MESSAGE",
  "MESSAGE_ID",
  "UNIT",
  "EXIT_STATUS",
  "_SYSTEMD_UNIT",
];

export const isEarlyoomKill = ({ fields }: JournalEntry): boolean =>
  textOf(fields["_SYSTEMD_UNIT"]) === EARLYOOM_UNIT &&
  textOf(fields["MESSAGE"]).startsWith("sending SIGKILL to process ");

const isKilledExit = ({ fields }: JournalEntry): boolean =>
  textOf(fields["MESSAGE_ID"]) === EXIT_MESSAGE_ID && KILLED_STATUSES.includes(textOf(fields["EXIT_STATUS"]));

/** Takes the entries of a journal, oldest or newest first. Returns the unit if the entry completes the evidence of a kill. */
export type KillFinder = (entry: JournalEntry) => string | undefined;

function explains(kill: JournalEntry, exit: JournalEntry): boolean {
  const isDirect = textOf(exit.fields["EXIT_STATUS"]) === "9";
  const delayUs = exit.timeUs - kill.timeUs;
  return delayUs >= -JOURNAL_SKEW_US && delayUs <= (isDirect ? JOURNAL_SKEW_US : CLEANUP_US_MAX);
}

/** Removes and returns the first entry that matches. */
function take(entries: JournalEntry[], matches: (entry: JournalEntry) => boolean): JournalEntry | undefined {
  const index = entries.findIndex(matches);
  return index < 0 ? undefined : entries.splice(index, 1)[0];
}

export function createKillFinder(): KillFinder {
  // One kill explains only one exit, so both wait here until they are paired.
  let kills: JournalEntry[] = [];
  let exits: JournalEntry[] = [];

  return (entry) => {
    if (KILL_MESSAGE_IDS.includes(textOf(entry.fields["MESSAGE_ID"]))) {
      return textOf(entry.fields["UNIT"]);
    }

    const isNear = ({ timeUs }: JournalEntry): boolean => Math.abs(timeUs - entry.timeUs) <= CLEANUP_US_MAX;
    kills = kills.filter(isNear);
    exits = exits.filter(isNear);

    if (isEarlyoomKill(entry)) {
      const exit = take(exits, (candidate) => explains(entry, candidate));
      if (exit) {
        return textOf(exit.fields["UNIT"]);
      }

      kills.push(entry);
    } else if (isKilledExit(entry)) {
      if (take(kills, (candidate) => explains(candidate, entry))) {
        return textOf(entry.fields["UNIT"]);
      }

      // A kill takes the first exit that matches. In a reversed journal, the exit that followed it first is read last.
      exits.unshift(entry);
    }

    return undefined;
  };
}
