import { countOverlaps } from "../../soak/rules.ts";
import type { Ack } from "./store.ts";

export interface Verdict {
  readonly lost: readonly Ack[];
  /** From the first lost write to the last. */
  readonly lostMs: number;
  readonly problems: readonly string[];
}

/** Compares a service's file with its acknowledgements. It may lack the last writes of a process, within the stated loss. */
export function judgeRecords(text: string, acks: readonly Ack[], statedMs: number): Verdict {
  const isPresent = ({ id, size }: Ack): boolean => `\n${text.slice(0, size)}`.endsWith(`\n${id}\n`);
  const lost = acks.filter((ack) => ack.size > text.length || !isPresent(ack));
  const times = lost.map(({ atMs }) => atMs);
  const lostMs = lost.length === 0 ? 0 : Math.max(...times) - Math.min(...times);

  const isHole = (hole: Ack): boolean =>
    acks.some((ack) => ack.process === hole.process && ack.size > hole.size && !lost.includes(ack));

  const sessions = [...Map.groupBy(acks, ({ process }) => process).values()].map((own) => ({
    host: own[0].host,
    firstAckMs: own[0].atMs,
    lastSentMs: Math.max(...own.map(({ sentMs }) => sentMs)),
  }));

  const problems = [
    text.split("\n").some((line) => /\D/.test(line)) && "has a damaged record",
    lost.some(isHole) && "lacks a write, but has a later one",
    lost.length > 0 &&
      lostMs >= statedMs &&
      `lost ${lost.length} writes of ${lostMs} ms, but the stated loss is ${statedMs} ms`,
    countOverlaps(sessions) > 0 && "accepted writes on two machines at once",
  ];

  return { lost, lostMs, problems: problems.filter((problem) => problem !== false) };
}
