import { isBroken, type Round } from "./round.ts";

const seconds = (value: number | undefined) => (value === undefined ? "-" : value.toFixed(1));

/** The middle one; of an even number the greater of the two. */
function median(values: readonly number[]): number | undefined {
  return [...values].sort((a, b) => a - b)[Math.floor(values.length / 2)];
}

const greatest = (values: readonly number[]) => (values.length === 0 ? undefined : Math.max(...values));

const takeovers = (rounds: readonly Round[]) =>
  rounds.flatMap(({ takeoverS }) => (takeoverS === undefined ? [] : [takeoverS]));

const sum = (rounds: readonly Round[], count: (round: Round) => number) =>
  rounds.reduce((total, round) => total + count(round), 0);

export function roundLine(round: Round, number: number): string {
  const { fault, victim, moved, takeoverS, silentS, lastedS, convergedS, reboots, seed } = round;
  const figures = `lasted ${seconds(lastedS)} takeover ${seconds(takeoverS)} silent ${seconds(silentS)} converged ${seconds(convergedS)} s`;
  const extra = `${moved === undefined ? "" : `  redis ${moved}`}${reboots === 0 ? "" : `  reboots ${reboots}`}`;
  return `${isBroken(round) ? "FAIL" : "ok  "} ${number} ${fault} on ${victim}: ${figures}${extra}  seed ${seed}`;
}

/** What a failed round found, and how to play it again. */
export function faultsOf({ verdict, failure, load }: Round, again: string): string[] {
  return [
    ...(failure === undefined ? [] : [`${failure} (load average ${load.toFixed(1)})`]),
    ...verdict.twoWriters.map((what) => `two writers: ${what}`),
    ...verdict.lostAcks.slice(0, 5).map((what) => `acknowledged and lost: ${what}`),
    ...verdict.staleStarts.map((what) => `stale start: ${what}`),
    ...(verdict.diskFault === undefined ? [] : [`e2fsck: ${verdict.diskFault}`]),
    `again: just chaos ${again}`,
  ];
}

export function table(rounds: readonly Round[]): string {
  const partsOf = ({ fault }: Round) => fault.split(" + ");
  const names = [...new Set(rounds.flatMap(partsOf))].sort();
  const rows = names.map((name) => {
    const own = rounds.filter((round) => partsOf(round).includes(name));
    const times = takeovers(own);
    const converged = greatest(own.map(({ convergedS }) => convergedS));

    return [
      ...[name, own.length, own.filter(isBroken).length, times.length, seconds(median(times))],
      ...[seconds(greatest(times)), seconds(converged), sum(own, ({ reboots }) => reboots)],
    ].map(String);
  });

  const head = ["fault", "rounds", "failed", "takeovers", "p50 s", "max s", "converged max s", "reboots"];
  const widths = head.map((_, i) => Math.max(...[head, ...rows].map((row) => (row[i] ?? "").length)));

  const format = (row: readonly string[]) =>
    row.map((cell, i) => (i === 0 ? cell.padEnd(widths[i] ?? 0) : cell.padStart(widths[i] ?? 0))).join("  ");

  return [head, ...rows].map(format).join("\n");
}

export function lastLine(rounds: readonly Round[]): string {
  const times = takeovers(rounds);
  const broken = [
    `two_writers=${sum(rounds, ({ verdict }) => verdict.twoWriters.length)}`,
    `lost_acks=${sum(rounds, ({ verdict }) => verdict.lostAcks.length)}`,
    `stale_starts=${sum(rounds, ({ verdict }) => verdict.staleStarts.length)}`,
  ];

  const takeover = `takeover_s p50=${seconds(median(times))} max=${seconds(greatest(times))}`;
  return `chaos: rounds=${rounds.length} ${broken.join(" ")} ${takeover} reboots=${sum(rounds, ({ reboots }) => reboots)}`;
}
