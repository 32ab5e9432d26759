import { crc32 } from "node:zlib";
import type { Replica } from "../../../../src/core/cluster/apply.ts";
import type { Envelope } from "../../../../src/core/cluster/command.ts";
import { isObeying } from "../../../../src/core/cluster/machines.ts";
import type { RoleChange } from "../../../../src/core/raft/consensus.ts";
import { applyFirst } from "./entries.ts";
import type { World } from "./world.ts";

/** Makes snapshots comparable: a key whose value is undefined keeps its position in memory, but loses it in a restart. */
export const withSortedKeys = (snapshot: string): string =>
  JSON.stringify(JSON.parse(snapshot), (_, value) =>
    value?.constructor === Object
      ? Object.fromEntries(Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1)))
      : value,
  );

/** What one cluster has agreed on, as its members come to know it: all of them the same, and everybody in order. */
export interface History {
  /** The replica of one run of a member, watched. */
  watch(member: string, replica: Replica): Replica;
  /** A leader proposes this, now. */
  proposed(member: string, cluster: string, envelope: Envelope): void;
  elected(member: string, change: RoleChange): void;
  /** A client was told that its command is done. */
  acknowledged(key: string): void;
  /** A client asks; the returned function is told what it was answered: the last entry that the answer knows. */
  reads(): (index: number) => void;
}

interface Known {
  applied: number;
  electedAtMs: number;
  /** Since when the member knows that nobody renews a machine. */
  readonly suspectedAtMs: Map<string, number>;
}

export function createHistory({
  clock,
  judge,
  copies,
  trace,
}: Pick<World, "clock" | "judge" | "copies" | "trace">): History {
  const leaders = new Map<number, string>();
  const entries = new Map<number, string>();
  const states = new Map<number, number>();
  const effects = new Map<string, number>();
  const known = new Map<string, Known>();
  let floor = 0;

  const knownBy = (member: string): Known => {
    const before = known.get(member);
    if (before) return before;

    const fresh = { applied: 0, electedAtMs: 0, suspectedAtMs: new Map<string, number>() };
    known.set(member, fresh);
    return fresh;
  };

  const note = (member: string, { state }: Replica): void => {
    const { suspectedAtMs } = knownBy(member);
    for (const id of suspectedAtMs.keys()) if (!state.machines.has(id)) suspectedAtMs.delete(id);

    for (const machine of state.machines.values()) {
      if (isObeying(machine) || machine.status === "enrolled") suspectedAtMs.delete(machine.id);
      else if (!suspectedAtMs.has(machine.id)) suspectedAtMs.set(machine.id, clock.now());
    }
  };

  const agree = (member: string, index: number, text: string): boolean => {
    const mine = knownBy(member);
    if (index <= mine.applied) judge.object(`${member} applied ${index} after ${mine.applied}`);
    mine.applied = index;

    const before = entries.get(index);
    if (before !== undefined && before !== text) judge.object(`${member} applied another entry at ${index}`);
    entries.set(index, before ?? text);
    return before === undefined;
  };

  const agreeOnState = (member: string, text: string): void => {
    const { applied } = knownBy(member);
    if (applied === 0) return;

    const sum = crc32(Buffer.from(withSortedKeys(text)));
    if ((states.get(applied) ?? sum) !== sum) judge.object(`${member} has another state at ${applied}`);
    states.set(applied, sum);
  };

  const effect = (key: string, index: number, isEffective: boolean): void => {
    const before = effects.get(key) ?? index;
    if (before !== index && isEffective) judge.object(`${key} took effect at ${before} and ${index}`);
    effects.set(key, before);
  };

  return {
    watch: (member, replica) => {
      known.delete(member);
      return {
        ...replica,
        apply: (entry) => {
          const isFirst = agree(member, entry.index, `${entry.term}:${entry.data}`);
          const envelope: Envelope = JSON.parse(entry.data);
          const { epoch, key, command } = envelope;

          const { answer, wrong } = isFirst
            ? applyFirst(replica, entry, envelope)
            : { answer: replica.apply(entry), wrong: [] };
          for (const violation of wrong) judge.object(violation);
          if (isFirst) judge.agreed(replica.state);
          note(member, replica);

          if (isFirst && answer.ok) {
            judge.checkFree(command, replica.state.cluster, "applied");
            copies.applied(command, replica.state);
          }

          if (isFirst) trace(`applied ${entry.index}: ${describe(command)} ${answer.ok ? "" : answer.code}`);
          if (key !== undefined && epoch === entry.term) {
            effect(key, entry.index, replica.state.events.at(-1)?.index === entry.index);
          }

          return answer;
        },
        snapshot: () => {
          const text = replica.snapshot();
          agreeOnState(member, text);
          return text;
        },
        restore: (snapshot) => {
          replica.restore(snapshot);
          const mine = knownBy(member);

          // Which entry it is the state after shows with the next one.
          mine.applied = 0;
          mine.suspectedAtMs.clear();
          note(member, replica);
        },
      };
    },
    proposed: (member, cluster, { epoch, command }) => {
      // What a deposed leader proposes, on what it knew while it slept, can not be agreed on any more.
      if (epoch === Math.max(...leaders.keys())) judge.checkFree(command, cluster, "proposed");
      if (command.kind !== "lose" || command.proof.kind !== "lease-bound") return;

      const { electedAtMs, suspectedAtMs } = knownBy(member);
      const suspected = suspectedAtMs.get(command.held.machine);
      if (command.proof.since === "election" && suspected !== undefined && suspected < electedAtMs - 1) {
        judge.object(`${member} counts the bound of ${command.held.machine} anew since its election`);
      }
    },
    elected: (member, { role, term }) => {
      if (role !== "leader") return;

      const other = leaders.get(term) ?? member;
      if (other !== member) judge.object(`${other} and ${member} lead in term ${term}`);
      if (!leaders.has(term)) knownBy(member).electedAtMs = clock.now();
      leaders.set(term, member);
    },
    acknowledged: (key) => {
      const index = effects.get(key);
      if (index === undefined) judge.object(`${key} was acknowledged and took no effect`);
      floor = Math.max(floor, index ?? 0);
    },
    reads: () => {
      const least = floor;
      return (index) => {
        if (index < least) judge.object(`a read saw ${index}, and began after ${least} was known`);
        floor = Math.max(floor, index);
      };
    },
  };
}

function describe(command: Envelope["command"]): string {
  const { kind, ...rest } = command;
  return `${kind} ${JSON.stringify(rest, (key, value) => (key === "text" || key === "lease" ? "..." : value)).slice(0, 220)}`;
}
