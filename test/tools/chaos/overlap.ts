/** One life of a writer: a process that says what it is for as long as it lives. */
interface Life {
  readonly name: string;
  readonly fromS: number;
  untilS: number;
  /** It found the lock taken. */
  isSecond: boolean;
}

/**
 * Which lives in a log of writer.sh were lives of two writers: each pair that was there at one instant of true time,
 * and each one that found another's lock. A line: true time, machine, boot, generation, pid, uptime, event.
 */
export function overlapsIn(log: string): string[] {
  const lives = new Map<string, Life>();
  for (const line of log.split("\n")) {
    const [trueTime, machine, boot, generation, pid, , event] = line.split(" ");
    if (event === undefined) continue; // The line that is being written.

    const name = `${machine} boot ${boot} generation ${generation} pid ${pid}`;
    const atS = Number(trueTime);
    const life = lives.get(name) ?? { name, fromS: atS, untilS: atS, isSecond: false };
    life.untilS = Math.max(life.untilS, atS);
    life.isSecond ||= event === "second";
    lives.set(name, life);
  }

  const all = [...lives.values()];
  return all.flatMap((life, index) => {
    const others = all.slice(index + 1).filter((o) => o.fromS <= life.untilS && life.fromS <= o.untilS);
    const found = others.map((other) => `${life.name} and ${other.name}`);
    return found.length === 0 && life.isSecond ? [`${life.name} found the lock taken`] : found;
  });
}
